package integration

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The tests of every package that imports this one run without the user's settings. A test binary that plays another
// program keeps the environment that its test gave it. It either gets no -test flag, or inherits isolatedVariable.
func init() {
	runsTests := len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "-test.")
	if runsTests && os.Getenv(isolatedVariable) == "" {
		isolate()
	}
}

const isolatedVariable = "TEST_IS_ISOLATED"

// userVariable matches the variables that can change a test's result, or lead it to the user's servers and files.
// HOME and XDG_… aren't among them, because Go and version managers need them.
var userVariable = regexp.MustCompile(`^(` + strings.Join([]string{
	// dlock
	`DLOCK_.*|TZ|CRON_TZ|NO_COLOR|SUDO_.*|CONTAINER_(HOST|CONNECTION)`,
	`CI|TF_BUILD|GITLAB_CI|GITHUB_RUN_ID|CI_JOB_URL|BUILD_URL`,
	// the services and their clients
	`(AWS_|CONSUL_|ETCD|KUBE|MARIADB_|MINIO_|MYSQL_|PG|REDIS|VALKEY|VGW_|WEED_).*`,
	// shells
	`(BASH|HIST|LC_).*|ENV|SHELL|SHELLOPTS|POSIXLY_CORRECT|CDPATH|INPUTRC|PROMPT_COMMAND|PS[0-4]|TMOUT|COLUMNS|LINES|LANG|LANGUAGE`,
	// other programs. git exports these to its hooks, and bash reads .bashrc if sshd seems to have started it
	`APPRISE_.*|TMUX|GIT_(DIR|INDEX_FILE|WORK_TREE)|SSH_CLIENT`,
}, "|") + `)$`)

// keptVariable matches the exceptions: the tests' own switches, the one that keeps them away from AWS's metadata service,
// and the one that etcd 3.4 needs on Arm.
var keptVariable = regexp.MustCompile(`^(DLOCK_(INTEGRATION|FULL|TEST_.*)|AWS_EC2_METADATA_DISABLED|ETCD_UNSUPPORTED_ARCH)$`)

// testHosts are the hosts that tests name. Requests to other hosts still use the proxy, which Go may need for its downloads.
const testHosts = "localhost,127.0.0.1,::1,.invalid"

func isolate() {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if userVariable.MatchString(name) && !keptVariable.MatchString(name) {
			os.Unsetenv(name)
		}
	}
	// Without these, clients read files in HOME. MySQL's read .mylogin.cnf even with --no-defaults.
	for _, name := range []string{"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "KUBECONFIG", "MYSQL_TEST_LOGIN_FILE", "PGPASSFILE"} {
		os.Setenv(name, "/nonexistent/settings")
	}
	noProxy := testHosts
	if hosts := cmp.Or(os.Getenv("NO_PROXY"), os.Getenv("no_proxy")); hosts != "" {
		noProxy += "," + hosts
	}
	os.Setenv("NO_PROXY", noProxy)
	os.Setenv("no_proxy", noProxy)
	os.Setenv(isolatedVariable, "1")
}

// OwnHome returns the variables that make dir the home of an interactive program. In the user's home, bash would read their
// .inputrc, and cut their history to 500 lines.
func OwnHome(t testing.TB, dir string) []string {
	t.Helper()
	// Without this file, Ubuntu's /etc/bash.bashrc prints a note about sudo.
	if err := os.WriteFile(filepath.Join(dir, ".hushlogin"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return []string{
		"HOME=" + dir, "XDG_CONFIG_HOME=" + dir + "/.config", "XDG_DATA_HOME=" + dir + "/.local/share", "INPUTRC=" + os.DevNull,
		"HISTFILE=", // or bash could write it while dir is being removed
	}
}
