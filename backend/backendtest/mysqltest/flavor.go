package mysqltest

import (
	"bytes"
	"os/exec"
	"sync"
	"testing"

	"github.com/dlock/dlock/backend/backendtest/daemon"
)

// flavor is what differs between MySQL and MariaDB.
type flavor struct {
	name              string
	version           []byte
	server, installer string
	args, installArgs []string
}

// serverVersion returns what the first server on PATH says about its version.
var serverVersion = sync.OnceValue(func() []byte {
	for _, program := range []string{"mysqld", "mariadbd", "/usr/sbin/mariadbd"} {
		if version, err := exec.Command(program, "--version").Output(); err == nil {
			return version
		}
	}
	return nil
})

func findFlavor(t testing.TB) flavor {
	t.Helper()
	version := serverVersion()
	if version == nil || bytes.Contains(version, []byte("MariaDB")) {
		const log = "--innodb-log-file-size=8M"
		return flavor{
			name: "mariadb", version: version, server: daemon.Find(t, "mariadbd", install), installer: daemon.Find(t, "mariadb-install-db", install),
			args:        []string{log, "--aria-pagecache-buffer-size=1M"},
			installArgs: []string{log, "--auth-root-authentication-method=normal", "--skip-test-db"},
		}
	}
	const log = "--innodb-redo-log-capacity=8M"
	server := daemon.Find(t, "mysqld", install)
	return flavor{
		name: "mysql", version: version, server: server, installer: server,
		args: []string{log, "--loose-mysqlx=OFF"}, installArgs: []string{log, "--initialize-insecure"},
	}
}
