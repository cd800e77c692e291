package lint

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnswersOfCrontab(t *testing.T) {
	for script, want := range map[string]string{
		`echo "# $1"`:                           "# -l\n[]",
		"echo 'no crontab for app' >&2; exit 1": "[]",
		`echo "crontab: can't open 'app': No such file or directory" >&2; exit 1`: "[]",
		"echo '# half'; echo 'I/O error' >&2; exit 1":                             "[crontab -l failed: exit status 1]",
		"while printf %9999s .; do :; done":                                       "[crontab is too large: the limit is 1 MiB]",
	} {
		bin := t.TempDir()
		t.Setenv("PATH", bin)
		if err := os.WriteFile(filepath.Join(bin, "crontab"), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
		tables, failures := Host{Etc: t.TempDir(), Timeout: time.Hour}.Tables("app")
		got := fmt.Sprint(failures)
		for _, table := range tables {
			got = table.Text + got
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestReadThatHangsIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := ThisHost.inTime("table", func(ctx context.Context) (Table, error) {
			<-ctx.Done()
			return Table{}, nil
		})
		if err == nil || isAbsent(err) || !strings.Contains(err.Error(), "timed out") {
			t.Errorf("got %v", err)
		}
	})
}

func TestFileOfSupercronicIsSkipped(t *testing.T) {
	if etc := os.Getenv("TEST_ETC"); etc != "" {
		tables, _ := Host{Etc: etc, Timeout: time.Hour}.Tables("app")
		fmt.Println(len(tables), "tables")
		return
	}
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip(err)
	}
	etc := t.TempDir()
	const personal = "@daily dlock run k job"
	for name, text := range map[string]string{"crontab": "@daily dlock run j job", "root": personal, "bin/crontab": "#!/bin/sh\necho '" + personal + "'"} {
		path := filepath.Join(etc, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text+"\n"), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ parent, file, want string }{
		{"supercronic-linux-amd64", etc + "/crontab", "1 tables"}, {"supercronic", "./crontab", "1 tables"}, {"supercronic", "root", "1 tables"},
		{"supercronic", "other", "2 tables"}, {"entrypoint", etc + "/crontab", "2 tables"},
	} {
		args := []string{c.parent, "-c", `"$0" -test.run=` + t.Name() + "; exit", os.Args[0], c.file}
		out, err := (&exec.Cmd{Path: bash, Dir: etc, Args: args, Env: []string{"TEST_ETC=" + etc, "PATH=" + etc + "/bin"}}).CombinedOutput()
		if err != nil || !strings.Contains(string(out), c.want) {
			t.Errorf("%+v: %v: %s", c, err, out)
		}
	}
}
