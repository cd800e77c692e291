//go:build testall

package testscripts

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// restorable is a server, and a function that makes a backup of it.
type restorable func(*testing.T) (url string, backUp func() (restore func()))

func restorableEtcd(t *testing.T) (string, func() func()) {
	server := etcdtest.Start(t)
	return server.URL(), server.BackUp
}

func restorablePostgres(t *testing.T) (string, func() func()) {
	server := postgrestest.Start(t)
	server.Database("locks")
	return server.URL("locks"), func() func() {
		server.Restart() // a template must have no connections
		server.Do("CREATE DATABASE saved TEMPLATE locks")
		return func() { server.Do("DROP DATABASE locks WITH (FORCE)", "ALTER DATABASE saved RENAME TO locks") }
	}
}

func TestRestoreIsToldOnce(t *testing.T) {
	t.Parallel()
	const checks = `: >inbox; for host in web1 web2 web3; do TEST_HOST=$host dlock inspect --check --notify 'cat >>inbox' & done; wait`
	together(t, map[string]restorable{"etcd": restorableEtcd, "postgres": restorablePostgres}, func(t *testing.T, start restorable) {
		url, backUp := start(t)
		dir := emptyDir(t)
		toldAfter := func(commands string) string {
			paste(t, dir, dir, "export DLOCK_BACKEND='"+url+"'\n"+commands+"\n"+checks)
			return read(t, filepath.Join(dir, "inbox"))
		}
		toldAfter("dlock run --cron @yearly report true; dlock run --sequence 409 deploy true")
		restore := backUp()
		toldAfter(`dlock run --cron @yearly invoices false || :; dlock run --sequence 410 deploy true; dlock pause --for 1h report`)
		restore()

		told := toldAfter("")
		for _, want := range []string{"dlock: ", "has lost data", "yourself: invoices\n", "paused: report\n", ": deploy (at least 410)\n", "silences"} {
			if strings.Count(told, want) != 1 {
				t.Errorf("three checks should have sent %q once:\n%s", want, told)
			}
		}
		if told := toldAfter("dlock forget deploy"); told != "" {
			t.Errorf("the next checks have sent:\n%s", told)
		}
	})
}
