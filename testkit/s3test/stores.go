package s3test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	"github.com/aws/smithy-go/aws-http-auth/v4"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
)

// variablePrefix is how the variables that configure each kind of store begin.
var variablePrefix = map[string]string{"": "VGW_", "minio": "MINIO_", "seaweedfs": "WEED_"}

// command returns the command line of the store that DLOCK_TEST_S3 chooses. It listens on the loopback address only, and
// reports to nobody.
func (s *Server) command() []string {
	data := filepath.Join(s.dir, "data")
	switch s.kind {
	case "":
		return slices.Concat([]string{Program(s.t), "--port", s.Addr(), "--access", Access, "--secret", s.secret, "--keep-alive", "--quiet"}, s.args, []string{"posix", data})
	case "minio":
		return []string{
			"env", "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_ROOT_USER=" + Access, "MINIO_ROOT_PASSWORD=" + s.secret,
			"HOME=" + s.dir, // it creates ~/.minio, even with --certs-dir
			s.minio, "server", "--quiet", "--certs-dir", filepath.Join(s.dir, "certs"), "--address", s.Addr(), data,
		}
	case "seaweedfs":
		return s.seaweedFS()
	}
	s.t.Fatalf("DLOCK_TEST_S3 is %q, want minio, seaweedfs or nothing", s.kind)
	return nil
}

func (s *Server) seaweedFS() []string {
	users := filepath.Join(s.dir, "users.json")
	const user = `{"identities": [{"name": "dlock", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`
	if err := os.WriteFile(users, fmt.Appendf(nil, user, Access, s.secret), 0o600); err != nil {
		s.t.Fatal(err)
	}
	args := []string{
		daemon.Find(s.t, "weed", "make test-versions"), "-logtostderr", "server", "-dir=" + s.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=16", "-volume.max=30",
		"-s3", "-s3.config=" + users, "-s3.port.iceberg=0", "-s3.localSocket=" + s.dir + "/s3.sock", "-filer.localSocket=" + s.dir + "/filer.sock",
	}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, s.port+2*i), fmt.Sprintf("-%s.port.grpc=%d", part, s.port+2*i+1))
	}
	return args
}

// ready reports whether the server can store objects.
func (s *Server) ready() bool {
	if s.kind == "" { // its bucket is a directory
		return s.send(http.MethodGet, "", "") != 0
	}
	s.send(http.MethodPut, bucket, "")
	if s.send(http.MethodPut, bucket+"/ready", "yes") != http.StatusOK {
		return false
	}
	if s.kind != "seaweedfs" {
		return true
	}
	// A new SeaweedFS accepts a first write, but delays later ones for 15 seconds, until it has created more volumes.
	volumes, _ := filepath.Glob(filepath.Join(s.dir, bucket+"_*.dat"))
	return len(volumes) > 1
}

// send sends a signed request, and returns the status, or 0 without an answer.
func (s *Server) send(method, path, body string) int {
	req, err := http.NewRequest(method, "http://"+s.Addr()+"/"+path, strings.NewReader(body))
	if err == nil {
		hash, keys := sha256.Sum256([]byte(body)), credentials.Credentials{AccessKeyID: Access, SecretAccessKey: s.secret}
		err = sigv4.New().SignRequest(&sigv4.SignRequestInput{Request: req, PayloadHash: hash[:], Credentials: keys, Service: "s3", Region: "us-east-1"},
			func(o *v4.SignerOptions) { o.AddPayloadHashHeader = true })
	}
	if err != nil {
		s.t.Fatal(err)
	}
	resp, err := (&http.Client{Timeout: backendtest.Patience}).Do(req)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}
