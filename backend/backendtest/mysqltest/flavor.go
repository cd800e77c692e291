package mysqltest

import (
	"os/exec"
	"testing"

	"github.com/dlock/dlock/backend/backendtest/daemon"
	"github.com/dlock/dlock/internal/integration/programs"
)

// flavor is what differs between MySQL and MariaDB.
type flavor struct {
	name              string
	server, installer string
	args, installArgs []string
}

func (f flavor) version(t testing.TB) []byte {
	t.Helper()
	version, err := exec.Command(f.server, "--no-defaults", "--version").CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", f.server, err, version)
	}
	return version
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
