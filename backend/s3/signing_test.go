package s3

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/dlock/dlock/testkit/backendtest"
)

// mayBeUnsigned is short because Amazon refuses some unsigned headers that the tests' stores accept.
var mayBeUnsigned = []string{"authorization", "cache-control", "content-length", "user-agent"}

func TestRequestsAreSigned(t *testing.T) {
	const (
		keys  = "AWS_ACCESS_KEY_ID=k,AWS_SECRET_ACCESS_KEY=s,"
		usual = "GET PUT DELETE prefix If-Match If-None-Match Content-Md5 "
	)
	for name, tt := range map[string]struct{ address, variables, alsoSent, alsoUnsigned string }{
		"Amazon":        {address: "s3://b/x"},
		"odd prefix":    {address: "s3://b/a%20b+ü"},
		"path style":    {address: "s3://b/x?addressing-style=path"},
		"session token": {address: "s3://b/x", variables: "AWS_SESSION_TOKEN=a+/=", alsoSent: "X-Amz-Security-Token"},
		"sse":           {address: "s3://b/x?sse=AES256", alsoSent: "X-Amz-Server-Side-Encryption"},
		"KMS key":       {address: "s3://b/x?sse=aws:kms&sse-kms-key-id=alias/a", alsoSent: "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"},
		"endpoint":      {address: someStore, alsoUnsigned: "if-match if-none-match"},
	} {
		t.Run(name, func(t *testing.T) {
			configure(t, "", "", keys+tt.variables)
			var sent sync.Map
			useEveryRequest(t, hosted(t, tt.address, func(_ http.ResponseWriter, r *http.Request) (int, string) {
				checkSignature(t, r, slices.Concat(mayBeUnsigned, strings.Fields(tt.alsoUnsigned)))
				sent.Store(r.Method, true)
				for header := range r.Header {
					sent.Store(header, true)
				}
				for parameter := range r.URL.Query() {
					sent.Store(parameter, true)
				}
				if strings.HasPrefix(r.Host, "b.") {
					r.URL.Path = "/b" + r.URL.Path
				}
				return 0, ""
			}))
			for part := range strings.FieldsSeq(usual + tt.alsoSent) {
				if _, ok := sent.Load(part); !ok {
					t.Errorf("no request had %s", part)
				}
			}
		})
	}
}

// useEveryRequest reads, creates, replaces, lists and deletes objects.
func useEveryRequest(t *testing.T, b *Backend) {
	t.Helper()
	h := backendtest.MustAcquire(t, b, lock("j"))
	if list, err := b.Inspect(t.Context()); err != nil || len(list) != 1 {
		t.Errorf("inspect: %+v, %v", list, err)
	}
	backendtest.MustRelease(t, h)
	const longUnused = `{"name":"k","record":{"fence":5,"last":{"start":5}}}`
	if _, err := b.send(t.Context(), request{method: http.MethodPut, key: b.key("k"), body: []byte(longUnused)}); err != nil {
		t.Fatal(err)
	}
	if err := b.Forget(t.Context(), "k"); err != nil {
		t.Errorf("forget: %v", err)
	}
}

var signedHeaderList = regexp.MustCompile(`SignedHeaders=([^,]*)|$`)

// checkSignature checks that only these headers are unsigned, and that Amazon's SDK would send the same query and signature.
func checkSignature(t *testing.T, r *http.Request, unsigned []string) {
	authorization := r.Header.Get("Authorization")
	signed := strings.Split(signedHeaderList.FindStringSubmatch(authorization)[1], ";")
	again := r.Clone(r.Context())
	again.ContentLength = 0 // or the SDK signs it
	for header := range r.Header {
		if name := strings.ToLower(header); !slices.Contains(signed, name) {
			again.Header.Del(header)
			if !slices.Contains(unsigned, name) {
				t.Errorf("%s %s: %s isn't signed", r.Method, r.URL, header)
			}
		}
	}
	date, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	if err != nil {
		t.Error(err)
	}
	signer := sdk.NewSigner(func(o *sdk.SignerOptions) { o.DisableURIPathEscaping = true })
	keys := aws.Credentials{AccessKeyID: "k", SecretAccessKey: "s"}
	err = signer.SignHTTP(r.Context(), keys, again, r.Header.Get("X-Amz-Content-Sha256"), "s3", "us-east-1", date)
	if want := again.Header.Get("Authorization"); err != nil || authorization != want {
		t.Errorf("%s %s has the signature\n%s, want\n%s, %v", r.Method, r.URL, authorization, want, err)
	}
	if r.URL.RawQuery != again.URL.RawQuery {
		t.Errorf("the query is %s, want %s", r.URL.RawQuery, again.URL.RawQuery)
	}
}
