package mysqltest

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration/programs"
)

// flavor is what differs between MySQL and MariaDB.
type flavor struct {
	name              string
	server, installer string
	args, installArgs []string
}

// version is a cache key, so it omits warnings, which have timestamps. MariaDB prints one on hosts without a network card.
func (f flavor) version(t testing.TB) []byte {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(f.server, "--no-defaults", "--version")
	cmd.Stderr = &stderr
	version, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", f.server, err, &stderr)
	}
	return version
}

// initialize creates an empty data directory. The installer deletes all temporary tables in tempDir, so no other server may use it.
func (f flavor) initialize(dataDir, tempDir string) error {
	cmd := exec.Command(f.installer, append(common(dataDir), f.installArgs...)...)
	cmd.Env = append(cmd.Environ(), "TMPDIR="+tempDir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", f.installer, err, out)
	}
	return nil
}

func findFlavor(t testing.TB) flavor {
	t.Helper()
	if !programs.HasMySQL() {
		const log = "--innodb-log-file-size=8M"
		return flavor{
			name: "mariadb", server: daemon.Find(t, "mariadbd", install), installer: daemon.Find(t, "mariadb-install-db", install),
			args:        []string{log, "--aria-pagecache-buffer-size=1M"},
			installArgs: []string{log, "--auth-root-authentication-method=normal", "--skip-test-db"},
		}
	}
	const log = "--loose-innodb-redo-log-capacity=8M"
	server := daemon.Find(t, "mysqld", install)
	return flavor{
		name: "mysql", server: server, installer: server,
		args: []string{log, "--loose-mysqlx=OFF"}, installArgs: []string{log, "--initialize-insecure"},
	}
}
