package lint

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyRootFindsTheUserOfAJob(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"etc/passwd":                     "root:x:0:0::/:\napp:x:1:1::/:\n",
		"var/spool/cron/crontabs/app":    "@daily dlock run job -- work\n",
		"var/spool/cron/crontabs/root":   "@daily dlock run own -- work\n",
		"var/spool/cron/crontabs/tmp.42": "@daily dlock run draft -- work\n",
	} {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	h := Host{Etc: filepath.Join(root, "etc"), Timeout: ThisHost.Timeout}
	if tables := h.OthersTables("root"); len(tables) > 0 {
		t.Errorf("without AllUsers: %+v", tables)
	}
	h.AllUsers = true
	if tables := h.OthersTables("root"); len(tables) != 1 || tables[0].Owner != "app" {
		t.Errorf("got %+v", tables)
	}
}
