package upgrade

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/dlock/dlock/testkit/s3test"
)

type bucket struct{ *s3test.Server }

func startS3(t *testing.T) store { return bucket{s3test.Start(t)} }

func (b bucket) create(_ *testing.T, place int) string { return b.URL(placeName(place)) }

func (b bucket) dump(t *testing.T, place int) []entry { return readTree(t, b.File(placeName(place))) }

// restore sends requests, since a file that is written directly would have no ETag.
func (b bucket) restore(t *testing.T, place int, s *sample) {
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	server, err := url.Parse(b.URL(""))
	check(t, err)
	secret, _ := server.User.Password()
	keys := aws.Credentials{AccessKeyID: s3test.Access, SecretAccessKey: secret}
	for _, e := range s.Entries {
		object := url.URL{Scheme: "http", Host: b.Addr(), Path: "/locks/" + placeName(place) + "/" + e.Key}
		req, err := http.NewRequest(http.MethodPut, object.String(), strings.NewReader(e.Value))
		check(t, err)
		hash := fmt.Sprintf("%x", sha256.Sum256([]byte(e.Value)))
		req.Header.Set("X-Amz-Content-Sha256", hash)
		check(t, signer.SignHTTP(t.Context(), keys, req, hash, "s3", "us-east-1", time.Now()))
		resp, err := http.DefaultClient.Do(req)
		check(t, err)
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("PUT %s: %s", e.Key, resp.Status)
		}
	}
}
