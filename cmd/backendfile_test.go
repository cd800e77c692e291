package cmd

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/target"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/testkit/integration"
)

func TestBackendFileForms(t *testing.T) {
	const url = `redis://:a$b\c#d@host/1?replicas=1`
	path := filepath.Join(t.TempDir(), "backend")
	read := func(content string) (string, error) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		found, err := target.FromFile(path)
		return found.URL, err
	}
	utf16 := strings.Join(strings.Split(url+"\r\n", ""), "\x00") + "\x00"
	for _, content := range []string{
		url, "\ufeff# locks\r\n\r\n  " + url + " \r\n", "# a\r" + url + "\r", `"` + url + `"`, url + "\t# it's \"live\"", "\xff\xfe" + utf16,
		"DLOCK_BACKEND=" + url + " # a", "export DLOCK_BACKEND = '" + url + "' # it's live\n",
	} {
		if got, err := read(content); got != url || err != nil {
			t.Errorf("%q: %q, %v", content, got, err)
		}
	}
	for content, cause := range map[string]string{
		url + "\n" + url: "one line", `"` + url: "quotes", utf16: "UTF-16", strings.Repeat("#", limited.SmallFile+1): "1 MiB",
	} {
		if _, err := read(content); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%.60q: %v, want a message with %q", content, err, cause)
		}
	}
}

// TestNoMessageShowsASecret opens malformed URLs and files. Opening sends no request.
func TestNoMessageShowsASecret(t *testing.T) {
	dir := t.TempDir()
	for name, value := range map[string]string{"HOME": dir, "KUBECONFIG": "", "KUBERNETES_SERVICE_HOST": "", "AWS_EC2_METADATA_DISABLED": "true"} {
		t.Setenv(name, value)
	}
	random := rand.New(rand.NewPCG(39, 5))
	pick := func(choices string) string {
		all := strings.Split(choices, "|")
		return all[random.IntN(len(all))]
	}
	path, opened := filepath.Join(dir, "backend"), 0
	for range integration.Rounds(10000) {
		secret := "hunter" + pick("||||@|/|?|#|%|%zz|&|;|,|:|=|+| |\n|\"|'|[|\\|ü|://|?a=|@/|/@") + "hunter"
		host := pick("localhost|localhost:1|localhost:1,localhost:2,localhost:3|[::1]|localhost:x|[::1|") + pick("|/0|/db|/a/b|/%zz")
		url := pick("redis|rediss|valkey|redis+cluster|redis+sentinel|redis+unix|redlock|tair|zk|consul|etcd|mysql|jdbc:mysql|postgres|s3|k8s|http|") +
			pick("://|://|://|://|://|:/|:|//|:///")
		if random.IntN(2) == 0 {
			url += pick("|user|a@b") + ":" + secret + "@" + host + pick("||?x=1|?db=x|?ca=none|#x")
		} else {
			url += pick("|user@") + host + pick("?|?|&|;|,| |?db=1?|?ca=x;|?user=u&|?sslmode=x,") + pick("password|Password|pwd|sentinel-password|token|auth") + "=" + secret
		}
		content := fmt.Sprintf(pick("%s|%s|%s|%s|'%s'|\"%s|DLOCK_BACKEND=%s|URL=%s|KEY=hunter\n%s|KEY=hunter %s|%s\nhunter|%s # hunter"), url)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		a := newApp(nil, &out, &out)
		b, err := openWith(a, "--backend-file", path)
		a.ui.Flush()
		if fmt.Fprint(&out, err); err == nil {
			opened++
			fmt.Fprint(&out, b.Limits().Address, backend.Locate(b, "j"), b.Close())
		}
		if strings.Contains(out.String(), "hunter") {
			t.Errorf("%q shows: %s", content, &out)
		}
	}
	if opened == 0 {
		t.Error("no URL was valid")
	}
}

// openWith opens the lock service that a flag names, and prints all messages.
func openWith(a *app, flag, value string) (backend.Backend, error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	addSettingFlags(flags)
	if err := cmp.Or(flags.Parse([]string{"--verbose", flag, value}), a.loadSettings(flags)); err != nil {
		return nil, err
	}
	service, _, err := a.service()
	if err != nil {
		return nil, err
	}
	return service.Backend(), nil
}
