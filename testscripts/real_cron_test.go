//go:build full

package testscripts

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/redistest"
)

// The same crontab on two hosts: one of them runs the job, and neither mails anything but
// what the crontab itself prints. A job with --cron runs once per minute.
func TestCronOnTwoHosts(t *testing.T) {
	t.Parallel()
	c := newCrons(t)
	c.start("web1", "cron")
	c.start("web2", "cron")
	c.await("a job", func() bool { return len(c.runs()) > 0 })
	winner := c.runs()[0]
	loser := map[string]string{"web1": "web2", "web2": "web1"}[winner]
	c.await(loser+" to give up", func() bool { return len(c.mails(loser)) > 0 })
	if runs := c.runs(); len(runs) != 1 {
		t.Errorf("jobs ran on %q while the first was running", runs)
	}
	c.write("go", "")
	running := len(c.mails(winner)) // later ticks of the winner's own gave up as well
	c.await(winner+"'s job to end", func() bool { return len(c.mails(winner)) > running })
	if _, err := os.Stat(filepath.Join(c.dir, "overlaps")); err == nil {
		t.Error("two jobs ran at once")
	}
	c.await("three minutes with --cron", func() bool { return len(c.words("codes")) >= 6 && len(c.words("minutes")) >= 3 })
	if codes := c.words("codes"); slices.Max(codes) != "0" {
		t.Errorf("exit codes with --cron: %q", codes)
	}
	starts := c.words("minutes")
	first, _ := strconv.Atoi(starts[0])
	for i, start := range starts {
		if seconds, err := strconv.Atoi(start); err != nil || seconds/60 != first/60+i {
			t.Fatalf("not once per minute: %q", starts)
		}
	}
	for name := range c.hosts {
		c.mails(name) // fails if dlock has printed anything
	}
}

// An ordinary user without curl has the README's crontab as it is printed, on one host after the other.
func TestCrontabOfTheReadme(t *testing.T) {
	t.Parallel()
	n := newNights(t, "exit 0")
	if mailed, sent := n.night("web1"); mailed != "" || !strings.Contains(sent, "redis://") {
		t.Errorf("the first host mailed %q, and sent %q as its greeting", mailed, sent)
	}
	if mailed, _ := n.night("web2"); mailed != "" {
		t.Errorf("the skipping host mailed %q", mailed)
	}
	if err := os.Remove(filepath.Join(n.dir, "backend")); err != nil {
		t.Fatal(err)
	}
	const missing = "/etc/dlock/backend"
	if mailed, sent := n.night("rebuilt"); !strings.Contains(mailed, "dlock: error") || !strings.Contains(mailed, missing) || !strings.Contains(sent, missing) {
		t.Errorf("the host without %s mailed %q, and sent %q", missing, mailed, sent)
	}
}

// The job of that crontab prints a password and fails on one host. The other cannot read its log, and still tells why.
func TestAlarmComesFromTheOtherHost(t *testing.T) {
	t.Parallel()
	n := newNights(t, "exit 3")
	firstMailed, sent := n.night("web1")
	if strings.Contains(sent, "failed") {
		t.Fatalf("the first host sent %q before the job had ended", sent)
	}
	mailed, sent := n.night("web2")
	for _, want := range []string{"1 new alarm", "checked on web2", "on web1: failed, exit code 3", "/home/app/nightly.log", "no space left on device"} {
		if strings.Count(sent, want) != 1 {
			t.Errorf("the alarm should have %q once:\n%s", want, sent)
		}
	}
	if _, sentLater := n.night("web3"); firstMailed+sentLater != "" {
		t.Errorf("the hosts have also sent %q", firstMailed+sentLater)
	}
	stored := n.storedInRedis()
	if !strings.Contains(stored, "nightly.log") || regexp.MustCompile("hunter2|No space").MatchString(stored+sent+mailed) {
		t.Errorf("only the log's path may leave its host, but Redis has %q", stored)
	}
	if logged := read(t, filepath.Join(n.dir, "syslog.web2")); !strings.Contains(logged, "--notify-file") || strings.Contains(logged+stored, receiverKey) {
		t.Errorf("cron's log should have the check's line, and not its key:\n%s", logged)
	}
}

func TestRerunIsLikeCron(t *testing.T) {
	t.Parallel()
	c := newCrons(t)
	c.start("web1", "rerun")
	c.await("the rerun", func() bool { return len(c.words("by-rerun")) > 0 })
	byCron, byRerun := read(t, filepath.Join(c.dir, "by-cron")), read(t, filepath.Join(c.dir, "by-rerun"))
	for _, want := range []string{`argument [a\b]`, "FROM_ETC=a b", "DLOCK_SCHEDULED=", "directory /home/app, umask 0022", "input one%\ninput two"} {
		if !strings.Contains(byCron, want) {
			t.Errorf("under cron, the job didn't see %q", want)
		}
	}
	if byRerun != byCron {
		t.Errorf("under cron, the job saw:\n%s\nbut in the rerun:\n%s", byCron, byRerun)
	}
}

// The job of that crontab starts a daemon, which keeps its output. Cron's line ends, and the daemon goes on writing to the log.
func TestCronJobLeavesALoggingDaemon(t *testing.T) {
	t.Parallel()
	n := newNights(t, `setsid sh /mnt/daemon & echo started >/dev/stderr`)
	n.write("daemon", `until [ -e /mnt/go ]; do sleep 0.1; done
seq 100000 && echo done >/dev/stderr && until grep -qx done ~/nightly.log; do sleep 0.1; done
cp ~/nightly.log /mnt/copy.new && mv /mnt/copy.new /mnt/copy`)
	if err := os.Chmod(filepath.Join(n.dir, "daemon"), 0o644); err != nil {
		t.Fatal(err)
	}
	if mailed, _ := n.night("web1"); mailed != "" {
		t.Errorf("cron mailed %q", mailed)
	}
	n.write("go", "")
	n.await("the daemon's output", func() bool { return exists(filepath.Join(n.dir, "copy")) })
	want := regexp.MustCompile(`\A=== .*: started\nlogging in .*\n.*\nstarted\n=== .*: exit code 0 after \S+\n1\n(\d+\n)+100000\ndone\n\z`)
	if log := read(t, filepath.Join(n.dir, "copy")); !want.MatchString(log) {
		t.Errorf("the log begins with:\n%.500s", log)
	}
}

// receiverKey is the secret in the URL that testdata/hosts/readme saves.
const receiverKey = "Zq81mTk4"

// storedInRedis returns the server's uncompressed snapshot.
func (c *crons) storedInRedis() string {
	snapshot := filepath.Join(c.dir, "dump.rdb")
	if out, err := exec.Command(daemon.Find(c.t, "redis-cli", "apt-get install redis-tools"), "-u", c.url, "--rdb", snapshot).CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %s", err, out)
	}
	return read(c.t, snapshot)
}

// checkCommandLines fails if ps would show the receiver's key. It's called while a check is delivering a message.
func checkCommandLines(t *testing.T) {
	var all string
	files, _ := filepath.Glob("/proc/*/cmdline") // fails only for a bad pattern
	for _, file := range files {
		line, _ := os.ReadFile(file) // the process may have ended
		all += string(line) + "\n"
	}
	if !strings.Contains(all, "--notify-file") || strings.Contains(all, "ntfy.example/"+receiverKey) {
		t.Errorf("ps should show the check, and not its key: %q", all)
	}
}

// nights are hosts on which cron starts each line of the README once.
type nights struct {
	*crons
	lines    int
	messages chan string
}

// newNights prepares a job that ends with lastSteps.
func newNights(t *testing.T, lastSteps string) nights {
	_, crontab, _ := strings.Cut(read(t, readme), "```crontab\n")
	crontab, _, _ = strings.Cut(crontab, "```")
	n := nights{newCrons(t), strings.Count(crontab, " dlock "), make(chan string, 100)}
	daemon.Find(t, "busybox", "apt-get install busybox")
	daemon.Find(t, "faketime", "apt-get install faketime")
	proxy, authority := proxyTo(t, "ntfy.example", func(_ http.ResponseWriter, r *http.Request) {
		checkCommandLines(t)
		n.messages <- readPost(r)
	})
	n.write("proxy", proxy)
	n.write("authority", authority)
	n.write("crontab", crontab)
	n.write("zone", zoneAtNoon())
	n.write("last-steps", lastSteps)
	return n
}

// night returns what a host has mailed, and what it has sent to the receiver. Only the first host, web1, may run the job.
func (n nights) night(host string) (mailed, sent string) {
	n.start(host, "readme")
	n.await("all lines on "+host, func() bool { return len(n.words("ended."+host)) >= n.lines })
	if runs := n.runs(); !slices.Equal(runs, []string{"web1"}) {
		n.t.Errorf("after the night on %s, the job has run on %q", host, runs)
	}
	for len(n.messages) > 0 {
		sent += <-n.messages
	}
	mailed = strings.Join(n.bodies(host), "")
	n.t.Logf("%s mailed:\n%s\nand sent:\n%s", host, mailed, sent)
	return mailed, sent
}

// proxyTo starts an HTTPS server for a name, and a proxy that connects each client to it. It returns the proxy's URL, and
// the certificate that clients must trust.
func proxyTo(t *testing.T, name string, handler http.HandlerFunc) (url, authority string) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotAfter: time.Now().Add(24 * time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(handler)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: private}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	proxy := httptest.NewServer(tunnel(server.Listener.Addr().String()))
	t.Cleanup(proxy.Close)
	return proxy.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}))
}

// tunnel answers each CONNECT with a connection to address.
func tunnel(address string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		server, err := net.Dial("tcp", address)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer server.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer client.Close()
		fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(client, server) }()
		_, _ = io.Copy(server, client)
	}
}

// zoneAtNoon returns a time zone in which no nightly job becomes due during a test.
func zoneAtNoon() string { return fmt.Sprintf("Etc/GMT%+d", time.Now().UTC().Hour()-12) }

// crons are cron daemons that share a directory.
type crons struct {
	t     *testing.T
	dir   string
	url   string // of their Redis
	hosts map[string]*daemon.Daemon
}

// newCrons prepares the directory, and a lock service.
func newCrons(t *testing.T) *crons {
	integration.NeedsRoot(t)
	daemon.Find(t, "cron", "apt-get install cron")
	redis := redistest.Start(t, "--rdbcompression", "no", "--repl-diskless-sync-delay", "0")
	c := &crons{t, shared(t), redis.URL(), map[string]*daemon.Daemon{}}
	c.write("backend", c.url)
	c.write("cron-setup", read(t, "testdata/hosts/cron-setup"))
	return c
}

func (c *crons) start(name, script string) {
	program, args := host(c.t, name, c.dir, script)
	c.hosts[name] = daemon.Start(c.t, filepath.Join(c.dir, name+".log"), program, args...)
}

func (c *crons) write(file, text string) {
	if err := os.WriteFile(filepath.Join(c.dir, file), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// runs are the hosts on which the job has begun.
func (c *crons) runs() []string { return c.words("runs") }

func (c *crons) words(file string) []string {
	text, _ := os.ReadFile(filepath.Join(c.dir, file)) // none yet
	return strings.Fields(string(text))
}

// mails are what cron has mailed on a host: what the crontab itself prints, and nothing
// of dlock's.
func (c *crons) mails(host string) []string {
	list := c.bodies(host)
	for _, body := range list {
		if body != "exit code 0\n" {
			c.t.Fatalf("cron mailed:\n%s", body)
		}
	}
	return list
}

// bodies returns the text of each mail on a host.
func (c *crons) bodies(host string) (list []string) {
	files, _ := filepath.Glob(filepath.Join(c.dir, "mail."+host+".*[0-9]")) // fails only for a bad pattern
	for _, file := range files {
		_, body, _ := strings.Cut(read(c.t, file), "\n\n")
		list = append(list, body)
	}
	return list
}

// await waits for what happens at a full minute, on a machine that may be busy.
func (c *crons) await(what string, happened func() bool) {
	c.t.Helper()
	for limit := time.Now().Add(5 * patience); !happened(); time.Sleep(50 * time.Millisecond) {
		for name, host := range c.hosts {
			select {
			case <-host.Exited():
				c.t.Fatalf("%s has ended:\n%s", name, host.Log())
			default:
			}
		}
		if time.Now().After(limit) {
			c.t.Fatalf("waited in vain for %s", what)
		}
	}
}
