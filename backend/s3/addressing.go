package s3

import (
	"net"
	"slices"
	"strings"
)

// The values of ?addressing-style, and of addressing_style in an AWS profile.
const (
	pathStyle    = "path"    // https://HOST/BUCKET/KEY
	virtualStyle = "virtual" // https://BUCKET.HOST/KEY
)

// virtualOnly lists the errors of stores that refuse a bucket in the path.
var virtualOnly = []string{"VirtualHostDomainRequired", "SecondLevelDomainForbidden", "PathStyleRequestNotAllowed", "PathStyleDomainForbidden"}

// chooseStyle decides whether the bucket goes into the host name. Amazon expects that. A profile counts only for a store
// that the URL does not name, since it may be meant for the job.
func (at *objectStore) chooseStyle(o Options, p profile) {
	switch style := o.Options["addressing-style"]; {
	case style != "":
		at.virtual.Store(style == virtualStyle)
	case at.endpoint == nil, p.style == virtualStyle && o.Options["endpoint"] == "":
		at.virtual.Store(at.fitsHostName(o.Bucket))
	}
}

// fitsHostName reports whether the bucket can precede the store's host name. Certificates do not allow a dot in it.
func (at *objectStore) fitsHostName(bucket string) bool {
	if at.endpoint != nil && (net.ParseIP(at.endpoint.Hostname()) != nil || !strings.Contains(at.endpoint.Hostname(), ".")) {
		return false
	}
	return !strings.Contains(bucket, ".")
}

// followStyle puts the bucket into the host name if the store demands that with err. It reports whether it does.
func (at *objectStore) followStyle(o Options, err error) bool {
	if !slices.Contains(virtualOnly, code(err)) || o.Options["addressing-style"] != "" || !at.fitsHostName(o.Bucket) {
		return false
	}
	at.virtual.Store(true)
	return true
}

// addressingStyle returns that setting of a profile. The SDK does not read it.
func (f awsFile) addressingStyle(name string) (style string) {
	want, _ := respellSection("["+name+"]", "profile ")
	section := ""
	for line := range strings.Lines(string(f.text)) {
		if strings.HasPrefix(line, "[") {
			section = line
		}
		if key, value := splitSetting(line); key == "addressing_style" && section == want {
			style = value
		}
	}
	return style
}
