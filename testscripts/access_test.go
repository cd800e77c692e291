//go:build testall && linux

package testscripts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/s3test"
	"github.com/dlock/dlock/testkit/tairtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// caller runs dlock with the permissions of one backend URL.
type caller struct {
	url     string
	account *syscall.Credential // nil for that of the test
}

// want runs dlock, checks its exit code, and returns what it has printed.
func (c caller) want(t *testing.T, code int, args ...string) string {
	t.Helper()
	cmd := exec.Command("dlock", args...)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "DLOCK_BACKEND="+c.url)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: c.account}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		t.Errorf("dlock %s: %v, want exit code %d\n%s", strings.Join(args, " "), err, code, out)
	}
	return strings.TrimSpace(string(out))
}

// fill holds the lock "deploy", and leaves a failed job under "nightly". It returns the token.
func (c caller) fill(t *testing.T) string {
	t.Helper()
	c.want(t, 1, "run", "--once-per", "24h", "nightly", "--", "false")
	return c.want(t, 0, "acquire", "--ttl", "1h", "deploy")
}

// wantDenied checks that no command takes the locks of fill for free or healthy.
func (c caller) wantDenied(t *testing.T, token string) {
	t.Helper()
	for _, line := range []string{
		"inspect", "inspect deploy", "inspect -q deploy", "inspect --json nightly", "inspect --check", "inspect --check nightly",
		"renew deploy " + token, "release deploy " + token, "release --force --yes deploy", "release --force --yes deploy " + token,
		"run --token " + token + " deploy -- true", "run -n --reentrant deploy -- true", "forget nightly", "forget --older-than 1s",
	} {
		c.want(t, 77, strings.Fields(line)...)
	}
	t.Run("alarm", func(t *testing.T) {
		// The check remembers this alarm in /var/lib/dlock. Without capabilities, file modes also apply to root.
		check := withEmptyDir(t, "/var/lib", "setpriv", "--bounding-set=-all", "--inh-caps=-all", "dlock", "inspect", "--check", "--notify", "cat")
		check.Dir, check.Env = "/", append(os.Environ(), "DLOCK_BACKEND="+c.url)
		if alarm, err := check.CombinedOutput(); err != nil || !strings.Contains(string(alarm), "the jobs cannot be checked") {
			t.Errorf("the check sent %q, %v", alarm, err)
		}
	})
	metrics := filepath.Join(openDir(t), "locks.prom")
	c.want(t, 77, "inspect", "--format", "prometheus", "--output", metrics)
	if text, err := os.ReadFile(metrics); err != nil || !strings.HasSuffix(string(text), "} 0\n") || strings.Contains(string(text), "dlock_lock") {
		t.Errorf("want only dlock_up 0: %s, %v", text, err)
	}
}

// wantReader checks that the caller sees the locks of fill as they are.
func (c caller) wantReader(t *testing.T) {
	t.Helper()
	c.want(t, 0, "inspect")
	c.want(t, 0, "inspect", "-q", "deploy")
	c.want(t, 1, "inspect", "-q", "unused")
	c.want(t, 1, "inspect", "--check")
}

// wantSingleLock checks that the caller can use the lock "own", but can't mistake the locks of fill for free.
func (c caller) wantSingleLock(t *testing.T) {
	t.Helper()
	c.want(t, 1, "inspect", "-q", "own")
	c.want(t, 0, "run", "own", "--", "true")
	token := c.want(t, 0, "acquire", "--ttl", "1h", "own")
	c.want(t, 0, "renew", "own", token)
	c.want(t, 0, "release", "own", token)
	c.want(t, 76, "release", "own", token)
	c.want(t, 0, "inspect", "--check", "own")
	if list := c.want(t, 0, "inspect"); !strings.Contains(list, "own") {
		t.Errorf("the list lacks the lock:\n%s", list)
	}
	c.want(t, 0, "forget", "own")
	c.want(t, 77, "inspect", "-q", "deploy")
}

// openDir returns a directory in which every account may write.
func openDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp(workDir, "access")
	if err == nil {
		err = os.Chmod(dir, 0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// wantHidden fills the service as its owner, and checks that the other URL is denied.
func wantHidden(t *testing.T, owner, other string) {
	t.Helper()
	caller{url: other}.wantDenied(t, caller{url: owner}.fill(t))
	caller{url: owner}.wantReader(t)
}

func TestHiddenLockOnFiles(t *testing.T) {
	t.Parallel()
	dir := openDir(t)
	c := caller{url: "file://" + dir}
	token := c.fill(t)
	if err := os.Chmod(dir, 0); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(dir, 0o700)
	if os.Geteuid() == 0 {
		c.account = &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	c.wantDenied(t, token)
}

func TestHiddenLockOnRedis(t *testing.T) {
	t.Parallel()
	users := []string{"--user", "other", "on", ">secret", "~other:*", "&*", "+@all"}
	var addrs []string
	for range 3 {
		addrs = append(addrs, redistest.Start(t, users...).Addr())
	}
	for scheme, place := range map[string]string{
		"redis": addrs[0] + "/1", "redlock": strings.Join(addrs, ","), "tair": tairtest.Start(t, users...).Addr(),
	} {
		t.Run(scheme, func(t *testing.T) { wantHidden(t, scheme+"://"+place, scheme+"://other:secret@"+place) })
	}
}

func TestHiddenLockOnEtcd(t *testing.T) {
	t.Parallel()
	s := etcdtest.Start(t)
	s.Secure("secret", "other")
	wantHidden(t, "etcd://root:secret@"+s.Addr()+"/jobs", "etcd://dlock:secret@"+s.Addr()+"/jobs")
}

func TestHiddenLockOnMySQL(t *testing.T) {
	t.Parallel()
	s := mysqltest.Start(t)
	s.Database("jobs")
	root := s.RootConn()
	root.Do("CREATE TABLE jobs.app (id int)")
	root.Do("CREATE USER other@'127.0.0.1' IDENTIFIED BY 'secret'")
	root.Do("GRANT SELECT ON jobs.app TO other@'127.0.0.1'")
	wantHidden(t, s.URL("jobs"), "mysql://other:secret@"+s.Addr()+"/jobs")
}

func TestHiddenLockOnPostgres(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	token := caller{url: s.URL("d")}.fill(t)
	other := caller{url: "postgres://other:secret@" + s.Addr() + "/d"}
	s.Do("CREATE ROLE other LOGIN PASSWORD 'secret'")
	other.wantDenied(t, token)

	s.Do("GRANT ALL ON dlock_lock TO other", "ALTER TABLE dlock_lock ENABLE ROW LEVEL SECURITY", "CREATE POLICY admin ON dlock_lock TO dlock USING (true)")
	other.wantDenied(t, token)
	s.Do("CREATE POLICY other ON dlock_lock TO other USING (namespace = current_user)")
	other.wantDenied(t, token)
	other.want(t, 1, "inspect", "--namespace", "other", "-q", "deploy")
	s.Do("ALTER POLICY other ON dlock_lock USING (name LIKE '%own%')")
	other.wantSingleLock(t)
	s.Do("ALTER POLICY other ON dlock_lock USING (record <> '')")
	other.wantReader(t)
	s.Do("ALTER POLICY other ON dlock_lock TO PUBLIC USING (true)")
	other.wantReader(t)
	s.Do("CREATE POLICY nothing ON dlock_lock AS RESTRICTIVE USING (false)")
	other.want(t, 77, "inspect", "-q", "deploy")
}

func TestHiddenLockOnS3(t *testing.T) {
	t.Parallel()
	users := daemon.Dir(t)
	const accounts = `{"accessAccounts": {"other": {"access": "other", "secret": "secret", "role": "user"}}}`
	if err := os.WriteFile(filepath.Join(users, "users.json"), []byte(accounts), 0o600); err != nil {
		t.Fatal(err)
	}
	url := s3test.Start(t, "--iam-dir", users).URL("jobs")
	wantHidden(t, url, strings.Replace(url, s3test.Access+":"+s3test.Secret, "other:secret", 1))
}

// An API server answers every request with 403 if no role allows it, whether the Lease exists or not.
func TestHiddenLockOnKubernetes(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"kind": "Status", "message": "leases.coordination.k8s.io is forbidden", "code": 403}`, http.StatusForbidden)
	}))
	defer s.Close()
	file := filepath.Join(t.TempDir(), "kubeconfig")
	config := fmt.Sprintf(`{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}], "clusters": [{"name": "c", "cluster": {"server": %q}}]}`, s.URL)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	caller{url: "k8s:///jobs?kubeconfig=" + file}.wantDenied(t, uuid.NewString())
}

func TestHiddenLockOnZooKeeper(t *testing.T) {
	t.Parallel()
	s := zktest.Start(t)
	owner, anybody := "zk://job:secret@"+s.Addr(), "zk://"+s.Addr()
	wantHidden(t, owner+"/private", anybody+"/private")

	if _, err := s.Client().Create("/listed", nil, zk.FlagPersistent, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}
	wantHidden(t, owner+"/listed", anybody+"/listed")

	caller{url: owner + "/open?acl=open"}.fill(t)
	caller{url: anybody + "/open"}.wantReader(t)
}

func TestHiddenLockOnConsul(t *testing.T) {
	t.Parallel()
	root := uuid.NewString()
	s := consultest.StartSecured(t, root)
	acl := s.Client().ACL()
	withToken := func(secret string) caller { return caller{url: "consul://:" + secret + "@" + s.Addr() + "/jobs"} }
	policies := func(rules string) []*api.ACLTokenPolicyLink {
		p, _, err := acl.PolicyCreate(&api.ACLPolicy{Name: uuid.NewString(), Rules: rules}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return []*api.ACLTokenPolicyLink{{ID: p.ID}}
	}
	withRules := func(rules string) caller {
		token, _, err := acl.TokenCreate(&api.ACLToken{Policies: policies(rules)}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return withToken(token.SecretID)
	}
	allow := func(prefix, policy string) string {
		return fmt.Sprintf("key_prefix %q { policy = %q }\n", prefix, policy)
	}
	const sessions = `session_prefix "" { policy = "write" }` + "\n"
	anonymous, reader := caller{url: s.URL() + "/jobs"}, withRules(allow("jobs/", "read")+allow("jobs.dlock/", "read"))
	reader.want(t, 0, "inspect")
	token := withToken(root).fill(t)

	anonymous.wantDenied(t, token)
	if said := anonymous.want(t, 77, "inspect", "deploy"); !strings.Contains(said, "CONSUL_HTTP_TOKEN") {
		t.Errorf("the error doesn't mention the token: %s", said)
	}
	withRules(sessions+allow("other/", "write")).wantDenied(t, token)
	withRules(allow("jobs", "read")+allow("jobs/deploy/", "deny")+allow("jobs.dlock/deploy/", "deny")+allow("jobs.dlock/nightly/", "deny")).wantDenied(t, token)
	for _, half := range []string{"jobs/", "jobs.dlock/"} {
		c := withRules(allow(half, "read"))
		c.want(t, 77, "inspect")
		c.want(t, 77, "inspect", "-q", "deploy")
		c.want(t, 77, "inspect", "--check", "nightly")
	}

	reader.wantReader(t)
	withRules(sessions + allow("jobs/own/", "write") + allow("jobs.dlock/own/", "write")).wantSingleLock(t)
	const anonymousToken = "00000000-0000-0000-0000-000000000002"
	if _, _, err := acl.TokenUpdate(&api.ACLToken{AccessorID: anonymousToken, Policies: policies(allow("jobs", "read"))}, nil); err != nil {
		t.Fatal(err)
	}
	anonymous.wantReader(t)
}

// A run learns from its attempt to take the lock whether it may, so it never asks Consul about its permissions.
func TestRunOnConsulAsksNothingAboutPermissions(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	c := caller{url: consultest.Observe(t, consultest.Start(t), func(r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var ops api.TxnOps
		if json.Unmarshal(body, &ops) == nil && !slices.ContainsFunc(ops, func(op *api.TxnOp) bool { return op.KV.Verb != api.KVCheckIndex }) {
			asked.Add(1)
		}
	})}
	for i, flags := range []string{"", "--shared", "--slots 2", "--pool a,b", "--reentrant", "--replace", "--supersede", "--max-waiters 1", "--once-per 24h", "--sequence 1"} {
		c.want(t, 0, strings.Fields(fmt.Sprintf("run %s job%d -- true", flags, i))...)
		if asked.Swap(0) > 0 {
			t.Errorf("run %s has asked", flags)
		}
	}
	if c.want(t, 1, "inspect", "-q", "unused"); asked.Load() != 1 {
		t.Errorf("inspect has asked %d times, want once", asked.Load())
	}
}
