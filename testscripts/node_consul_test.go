//go:build linux && testall

package testscripts

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/relay"
)

const jobsWithNode = "/jobs?node=dlock-sessions"

func TestConsulNodeOutlastsTheAgent(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	agent := consultest.Start(t, "server = false", "bootstrap_expect = 0",
		"leave_on_terminate = true", // a client's default, which consultest overrides
		fmt.Sprintf(`retry_join = ["127.0.0.1:%d"]`, server.Port+2), `retry_interval = "1s"`)
	host, other := caller{url: agent.URL() + jobsWithNode}, caller{url: server.URL() + "/jobs"}
	caller{url: agent.URL() + "/jobs"}.want(t, 0, "acquire", "--ttl", "1h", "unprotected")
	token := host.want(t, 0, "acquire", "--ttl", "1h", "reboot")
	jobs := map[string]*leased{}
	for name, mode := range map[string]string{"writer": "-x", "reader": "--shared", "slot": "--slots=2"} {
		job := startLeased(t, host.url, "run", "--ttl", "1m", mode, name, "-c", ": >began; until [ -e end ]; do sleep 0.1; done")
		job.await("the start", func() bool { return job.exists("began") })
		jobs[name] = job
	}

	if err := syscall.Kill(agent.PID(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	backendtest.Receive(t, agent.Exited(), "the agent's exit")
	other.want(t, 0, "run", "--wait", "1m", "unprotected", "true") // so the agent has really left
	agent.Restart()

	other.want(t, 75, "run", "-n", "reboot", "true")
	host.want(t, 0, "release", "reboot", token)
	for name, job := range jobs {
		other.want(t, 0, "inspect", "-q", name)
		job.write("end")
		job.wantCode(0)
		other.want(t, 0, "run", "-n", name, "true")
	}
}

func TestConsulNodeKeepsAlarmsAndTokenFiles(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	before, after := caller{url: server.URL() + "/jobs"}, caller{url: server.URL() + jobsWithNode}
	file := filepath.Join(t.TempDir(), "token")
	before.want(t, 0, "acquire", "--ttl", "1h", "--token-file", file, "deploy")
	after.want(t, 0, "release", "--token-file", file, "deploy")

	before.want(t, 1, "run", "--once-per", "24h", "nightly", "false")
	check := []string{"inspect", "--check", "--notify", "cat # " + file}
	first, second := before.want(t, 0, check...), after.want(t, 0, check...)
	if !strings.Contains(first, "nightly") || second != "" {
		t.Errorf("the check sent %q, and then with node= %q", first, second)
	}
}

// TestConsulDeadWaiter follows the hint of a waiter that couldn't leave the queue, and the recipe that it names.
func TestConsulDeadWaiter(t *testing.T) {
	t.Parallel()
	integration.Needs(t, "curl")
	const secret = "8f2c5d1e-3b7a-4c69-9e04-6a1d2f7b8c35"
	server := consultest.StartSecured(t, secret)
	url := func(addr string) string { return "consul://:" + secret + "@" + addr + jobsWithNode }
	other, r := caller{url: url(server.Addr())}, relay.New(t, server.Addr())
	token := other.want(t, 0, "acquire", "--ttl", "1h", "nightly")
	waiter := startLeased(t, url(r.Addr()), "run", "--ttl", "1h", "nightly", "true")
	waiter.await("its entry", func() bool {
		keys, _, _ := server.Client().KV().Keys("jobs.dlock/nightly/waiting", "", nil)
		return len(keys) > 0
	})
	r.Hole()
	waiter.signal(syscall.SIGTERM)
	waiter.wantCode(143)
	if said := waiter.said(); strings.Contains(said, "--force") || !strings.Contains(said, "consul.md#removing-a-dead-waiter") {
		t.Errorf("stderr:\n%s", said)
	}
	other.want(t, 0, "release", "nightly", token)
	other.want(t, 75, "run", "-n", "nightly", "true")

	paste := func(line string) string {
		dir := t.TempDir()
		c := shell(dir, dir, fmt.Sprintf("consul() { command %q \"$@\"; }\n%s", consultest.Program(t), line))
		c.Env = append(c.Env, "CONSUL_HTTP_ADDR="+server.Addr(), "CONSUL_HTTP_TOKEN="+secret)
		out, err := c.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		return string(out)
	}
	list, destroy, _ := strings.Cut(blockBelow(t, "../docs/backends/consul.md", "Removing a dead waiter"), "\n")
	queue := paste(list)
	entry := regexp.MustCompile(fmt.Sprintf(`\.([0-9a-f-]{36}):.*"pid":%d\b`, waiter.Process.Pid)).FindStringSubmatch(queue)
	if entry == nil {
		t.Fatalf("the waiter isn't listed:\n%s", queue)
	}
	paste(strings.NewReplacer("localhost:8500", server.Addr(), "SESSION", entry[1]).Replace(destroy))
	other.want(t, 0, "run", "-n", "nightly", "true")
}
