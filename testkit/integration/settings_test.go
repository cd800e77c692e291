package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestMain(m *testing.M) {
	if os.Getenv("PRINT_ENVIRONMENT") != "" {
		fmt.Println(strings.Join(os.Environ(), "\n"))
		return
	}
	m.Run()
}

// environmentOf starts this binary with env and one argument, and returns the environment that its tests would have.
func environmentOf(t *testing.T, env []string, arg string) []string {
	t.Helper()
	c := exec.Command(os.Args[0], arg)
	c.Env = append([]string{"PRINT_ENVIRONMENT=1"}, env...)
	out, err := c.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(out), "\n")
}

func TestUsersSettingsAreCleared(t *testing.T) {
	cleared := strings.Fields(`DLOCK_NAMESPACE=shop DLOCK_DEBUG_LOG=/log TZ=Asia/Kolkata CI=true PGSERVICE=shop CONSUL_HTTP_SSL=true
		ETCD_WAL_DIR=/wal AWS_PROFILE=shop KUBECONFIG=/kube HISTFILE=/history PROMPT_COMMAND=hook CDPATH=. GIT_INDEX_FILE=/index`)
	kept := strings.Fields(`HOME=/home XDG_CACHE_HOME=/cache XDG_CONFIG_HOME=/config AWS_EC2_METADATA_DISABLED=true GOPROXY=off
		HTTPS_PROXY=proxy http_proxy=proxy DLOCK_INTEGRATION=1 DLOCK_FULL=1 DLOCK_TEST_S3=minio ETCD_UNSUPPORTED_ARCH=arm64`)
	got := environmentOf(t, slices.Concat(cleared, kept, []string{"no_proxy=mirror"}), "-test.v")
	for _, variable := range cleared {
		if slices.Contains(got, variable) {
			t.Errorf("the tests get %s", variable)
		}
	}
	for _, variable := range append(kept, "no_proxy="+testHosts+",mirror", "AWS_CONFIG_FILE=/nonexistent/settings") {
		if !slices.Contains(got, variable) {
			t.Errorf("the tests don't get %s", variable)
		}
	}
}

func TestBinaryThatPlaysAProgramKeepsItsSettings(t *testing.T) {
	const setting = "DLOCK_NAMESPACE=shop"
	for arg, env := range map[string][]string{"run": nil, "-test.run=Helper": os.Environ()} {
		if !slices.Contains(environmentOf(t, append(env, setting), arg), setting) {
			t.Errorf("with %s, it loses %s", arg, setting)
		}
	}
}

func TestInteractiveShellLeavesTheHistoryAlone(t *testing.T) {
	usersHome := t.TempDir()
	path := filepath.Join(usersHome, ".bash_history")
	history := strings.Repeat("ls\n", 2000)
	if err := os.WriteFile(path, []byte(history), 0o600); err != nil {
		t.Fatal(err)
	}
	shell := exec.Command("bash", "--norc", "-i")
	shell.Env = append([]string{"HOME=" + usersHome}, OwnHome(t, t.TempDir())...)
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // away from the user's terminal
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if got, err := os.ReadFile(path); string(got) != history {
		t.Errorf("%d of %d bytes are left: %v", len(got), len(history), err)
	}
}

// Scripts such as tools/prepare-tests change into the checkout, and then print a result.
func TestMakeHidesCDPATH(t *testing.T) {
	Needs(t, "make")
	c := exec.Command("make", "-s", "-f", "Makefile", "-f", "-", "probe")
	c.Dir = "../.."
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "CDPATH=."}
	c.Stdin = strings.NewReader("probe: ; cd tools/..\n")
	if out, err := c.Output(); err != nil || len(out) > 0 {
		t.Errorf("cd prints %q: %v", out, err)
	}
}
