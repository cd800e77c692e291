//go:build testall

package testscripts

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/s3test"
	"github.com/dlock/dlock/testkit/tairtest"
	"github.com/dlock/dlock/testkit/zktest"
)

func TestDebugLogOfServersHasNoSecret(t *testing.T) {
	t.Parallel()
	redis := func(t *testing.T) string { return redistest.Start(t, "--requirepass", "s3cret").Addr() }
	for name, start := range map[string]func(*testing.T) string{
		"redis": func(t *testing.T) string { return "redis://:s3cret@" + redis(t) },
		"redlock": func(t *testing.T) string {
			return fmt.Sprintf("redlock://:s3cret@%s,%s,%s", redis(t), redis(t), redis(t))
		},
		"tair": func(t *testing.T) string {
			return "tair://job:s3cret@" + tairtest.Start(t, "--user", "job", "on", ">s3cret", "~*", "&*", "+@all").Addr()
		},
		"zookeeper": func(t *testing.T) string { return "zk://job:s3cret@" + zktest.Start(t).Addr() + "/jobs" },
		"consul": func(t *testing.T) string {
			return "consul://:s3cret@" + consultest.StartSecured(t, "s3cret").Addr() + "/jobs"
		},
		"etcd": func(t *testing.T) string {
			s := etcdtest.Start(t)
			s.Secure("s3cret", "other")
			return "etcd://root:s3cret@" + s.Addr() + "/jobs"
		},
		"mysql": func(t *testing.T) string {
			s := mysqltest.Start(t)
			s.Database("jobs")
			root := s.RootConn()
			root.Do("CREATE USER job@'127.0.0.1' IDENTIFIED BY 's3cret'")
			root.Do("GRANT ALL ON jobs.* TO job@'127.0.0.1'")
			return "mysql://job:s3cret@" + s.Addr() + "/jobs"
		},
		"postgres":   func(t *testing.T) string { return postgrestest.Start(t).URL("d") },
		"s3":         func(t *testing.T) string { return s3test.Start(t).URL("jobs") },
		"kubernetes": leaseServer,
	} {
		t.Run(name, func(t *testing.T) {
			if log := logWithoutSecrets(t, start(t)); !strings.Contains(log, "request=acquire lock=job server=127.0.0.1:") {
				t.Errorf("the log doesn't name the server:\n%s", log)
			}
		})
	}
}

// leaseServer imitates an API server that stores Leases for one client at a time, and returns a URL with a bearer token.
func leaseServer(t *testing.T) string {
	type lease struct {
		APIVersion string                     `json:"apiVersion"`
		Kind       string                     `json:"kind"`
		Metadata   map[string]json.RawMessage `json:"metadata"`
		Spec       json.RawMessage            `json:"spec"`
	}
	var mu sync.Mutex
	leases, version := map[string]lease{}, 0
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		l, found := leases[path.Base(r.URL.Path)]
		var written lease
		isWrite := json.NewDecoder(r.Body).Decode(&written) == nil
		switch {
		case r.Header.Get("Authorization") != "Bearer s3cret":
			http.Error(w, "", http.StatusUnauthorized)
		case isWrite && string(written.Metadata["resourceVersion"]) != string(l.Metadata["resourceVersion"]):
			http.Error(w, `{"kind": "Status", "reason": "Conflict", "code": 409}`, http.StatusConflict)
		case isWrite:
			version++
			written.Metadata["uid"] = written.Metadata["name"]
			written.Metadata["resourceVersion"] = fmt.Appendf(nil, `"%d"`, version)
			leases[strings.Trim(string(written.Metadata["name"]), `"`)] = written
			if r.Method == http.MethodPost {
				w.WriteHeader(http.StatusCreated)
			}
			_ = json.NewEncoder(w).Encode(written)
		case found:
			_ = json.NewEncoder(w).Encode(l)
		default:
			http.Error(w, `{"kind": "Status", "reason": "NotFound", "details": {"kind": "leases"}, "code": 404}`, http.StatusNotFound)
		}
	}))
	t.Cleanup(s.Close)
	file := filepath.Join(t.TempDir(), "kubeconfig")
	config := fmt.Sprintf(`{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
"users": [{"name": "u", "user": {"token": "s3cret"}}],
"clusters": [{"name": "c", "cluster": {"server": %q, "insecure-skip-tls-verify": true}}]}`, s.URL)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return "k8s:///jobs?kubeconfig=" + file
}

// The log never gets a line out, so anything that waited for it would wait forever. debuglog.TestBlockedOutput has the times.
func TestBlockedDebugLogHoldsUpNothingOnRedis(t *testing.T) {
	t.Parallel()
	url, pipe := redistest.Start(t).URL(), fullPipe(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	const outlastLease = `trap 'touch stopped; exit' TERM; sleep 10; touch outlasted; sleep 300 & wait`
	run := exec.CommandContext(ctx, "dlock", "run", "--debug", "-b", url, "--ttl", "9s", "job", "-c", "exec 2>/dev/null; "+outlastLease)
	run.Dir = t.TempDir()
	run.Env = append(os.Environ(), "DLOCK_DEBUG_LOG="+pipe.Name())
	run.Stderr = pipe
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	backendtest.Eventually(t, "the job outlasts its first lease", func() bool { return exists(filepath.Join(run.Dir, "outlasted")) })
	wantExit(t, exec.Command("dlock", "release", "-b", url, "--force", "--yes", "job"), 0)
	if code := exitCode(run.Wait()); code != 76 || !exists(filepath.Join(run.Dir, "stopped")) {
		t.Errorf("exit code %d, want 76 after SIGTERM", code)
	}
}
