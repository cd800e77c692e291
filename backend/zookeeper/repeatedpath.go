package zookeeper

import (
	"net"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
)

// intendedURL returns the URL that was meant by one with the path after each server, or "" for any other URL. Only the
// servers before the first slash count, so zk://a/jobs,b/jobs names one server and the path "/jobs,b/jobs".
func (o *Options) intendedURL() string {
	entries := strings.Split(o.Chroot, ",")
	meant := Options{Addrs: slices.Clone(o.Addrs), Chroot: strings.TrimRight(entries[0], "/"), Recipe: o.Recipe, TLS: o.TLS}
	namesServer := false // a comma alone may just be part of a node's name
	for _, entry := range entries[1:] {
		entry = strings.TrimSpace(entry[strings.LastIndexByte(entry, '@')+1:]) // without a login
		host, path, _ := strings.Cut(entry, "/")
		a, err := backend.ParseAddress("zk://"+host, schemes)
		if err != nil {
			return ""
		}
		meant.Addrs = append(meant.Addrs, a.Hosts...)
		_, _, noPort := net.SplitHostPort(host)
		samePath := strings.TrimRight("/"+path, "/") == meant.Chroot
		namesServer = namesServer || noPort == nil || samePath
	}
	if !namesServer {
		return ""
	}
	return meant.address()
}

// checkPath returns a warning if the URL has the path after each server. Such a URL keeps its meaning, since jobs may use it.
func (o *Options) checkPath() []backend.Check {
	meant := o.intendedURL()
	if meant == "" {
		return nil
	}
	return []backend.Check{backend.Problem("path", backend.Warn,
		"use "+meant+" with your login and options"+backend.MovesLocks,
		"the backend URL has a path before its last server, so dlock takes the servers after it for part of the path")}
}
