package services_test

import (
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

// listen returns an address that counts connections and closes them.
func listen(t *testing.T, connections *atomic.Int32) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			connections.Add(1)
			c.Close()
		}
	}()
	return l.Addr().String()
}

func writeFile(t *testing.T, path, text string) string {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func kubeconfig(addr string) string {
	return `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u", "namespace": "other"}}],
"clusters": [{"name": "c", "cluster": {"server": "https://` + addr + `"}}], "users": [{"name": "u", "user": {"token": "t"}}]}`
}

// setJobEnvironment points the variables and files of each service's usual clients at addr.
func setJobEnvironment(t *testing.T, addr string) {
	home := t.TempDir()
	host, port, _ := net.SplitHostPort(addr)
	fill := strings.NewReplacer("$ADDR", addr, "$HOST", host, "$PORT", port, "$HOME", home).Replace
	for name, text := range map[string]string{
		".aws/config":      "[default]\nregion = other\nendpoint_url = http://$ADDR\n",
		".kube/config":     kubeconfig(addr),
		".my.cnf":          "[client]\nhost=$HOST\nport=$PORT\ndatabase=other\n",
		".pg_service.conf": "[job]\nhost=$HOST\nport=$PORT\ndbname=other\n",
	} {
		writeFile(t, filepath.Join(home, name), fill(text))
	}
	for setting := range strings.FieldsSeq(`
		HOME=$HOME TMPDIR=$HOME XDG_RUNTIME_DIR=$HOME XDG_STATE_HOME=$HOME
		AWS_ENDPOINT_URL=http://$ADDR AWS_ENDPOINT_URL_S3=http://$ADDR AWS_REGION=other
		CONSUL_HTTP_ADDR=$ADDR ETCDCTL_ENDPOINTS=$ADDR REDIS_URL=redis://$ADDR/9
		KUBECONFIG=$HOME/.kube/config KUBERNETES_SERVICE_HOST=$HOST KUBERNETES_SERVICE_PORT=$PORT
		MYSQL_HOST=$HOST MYSQL_TCP_PORT=$PORT
		PGSERVICE=job PGHOST=$HOST PGHOSTADDR=$HOST PGPORT=$PORT PGDATABASE=other`) {
		name, value, _ := strings.Cut(setting, "=")
		t.Setenv(name, fill(value))
	}
}

func TestEnvironmentMovesNoLock(t *testing.T) {
	for _, url := range []string{
		"file://$DIR", "consul://$A/p", "etcd://$A/p", "zk://$A/p", "mysql://u:p@$A/d", "postgres://u:p@$A/d",
		"redis://$A/2", "redis+cluster://$A", "redis+sentinel://$A/master", "redlock://$A,$B,$C", "tair://$A",
		"s3://key:secret@bucket/p?endpoint=http://$A", "k8s:///jobs?kubeconfig=$DIR/config",
	} {
		scheme := backend.SchemeOf(url)
		t.Run(scheme, func(t *testing.T) {
			var named, other atomic.Int32
			addr, dir := listen(t, &named), t.TempDir()
			writeFile(t, filepath.Join(dir, "config"), kubeconfig(addr))
			url := strings.NewReplacer("$A", addr, "$B", listen(t, &named), "$C", listen(t, &named), "$DIR", dir).Replace(url)
			want := backend.Locate(mustOpen(t, url), "j")

			setJobEnvironment(t, listen(t, &other))
			b := mustOpen(t, url)
			if got := backend.Locate(b, "j"); !reflect.DeepEqual(got, want) {
				t.Errorf("the lock has moved from %v to %v", want, got)
			}
			if scheme == "file" {
				return
			}
			backendtest.Acquire(t, b, backendtest.Request("j", backendtest.Exclusive))
			backendtest.Eventually(t, "a connection", func() bool { return named.Load()+other.Load() > 0 })
			if other.Load() > 0 {
				t.Error("the request went to the job's server")
			}
		})
	}
}

func mustOpen(t *testing.T, url string) backend.Backend {
	t.Helper()
	b, err := open(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}
