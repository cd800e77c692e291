//go:build testall

package mysql

import (
	"errors"
	"strconv"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// pessimisticJob is a holder in the application's database, with the rights that the manual grants. Each has a server of its
// own, because the statements that start a probe are counted for the whole server.
type pessimisticJob struct {
	admin *mysqltest.Conn
	b     *Backend
	hold  backend.Hold
}

func startPessimisticJob(t *testing.T) pessimisticJob {
	server := mysqltest.Start(t)
	server.Do("CREATE TABLE orders (id INT PRIMARY KEY)", "CREATE USER job", "GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON d.dlock_lock TO job")
	b := use(t, "mysql://job@"+server.Addr()+"/d?mode=pessimistic")
	return pessimisticJob{admin: server.Conn("d"), b: b, hold: backendtest.MustAcquire(t, b, exclusive("j"))}
}

// awaitProbes returns when the holder has acted on the result of a probe that began after the call.
func (j pessimisticJob) awaitProbes(t *testing.T) {
	t.Helper()
	probes := func() int {
		n, _ := strconv.Atoi(j.admin.Rows("SHOW GLOBAL STATUS LIKE 'Com_change_db'")[0][1])
		return n
	}
	before := probes()
	backendtest.Eventually(t, "three more probes", func() bool { return probes() >= before+3 })
}

// finishes runs a statement that would wait for the transaction, and block logins until then.
func (j pessimisticJob) finishes(t *testing.T, statement string) {
	t.Helper()
	ended := make(chan error, 1)
	go func() { ended <- j.admin.Try(statement) }()
	if err := backendtest.Receive(t, ended, "the end of "+statement); err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
}

// These statements only block logins on MySQL. On MariaDB, the test shows that the probe does no harm.
func TestVersionsPessimisticGivesWayToDatabaseStatements(t *testing.T) {
	t.Parallel()
	keepsLock := func(t *testing.T, j pessimisticJob) {
		backendtest.MustBeBusy(t, j.b, exclusive("j"))
		if _, err := j.hold.Renew(t.Context()); err != nil {
			t.Errorf("renewal: %v", err)
		}
		backendtest.MustRelease(t, j.hold)
	}
	t.Run("alter", func(t *testing.T) {
		t.Parallel()
		j := startPessimisticJob(t)
		j.finishes(t, "ALTER DATABASE d CHARACTER SET latin1")
		keepsLock(t, j)
	})
	for name, probesAlready := range map[string]bool{"create": false, "create while the probe has a connection": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := startPessimisticJob(t)
			j.admin.Do("FLUSH TABLES")
			if _, err := j.hold.Renew(t.Context()); err != nil { // by opening its table again, the transaction locks the database
				t.Fatal(err)
			}
			if probesAlready {
				j.admin.Do("ALTER TABLE orders ADD COLUMN price INT")
				j.awaitProbes(t)
			}
			j.finishes(t, "CREATE DATABASE IF NOT EXISTS d")
			keepsLock(t, j)
		})
	}
	t.Run("drop", func(t *testing.T) {
		t.Parallel()
		j := startPessimisticJob(t)
		j.finishes(t, "DROP DATABASE d")
		if err := backendtest.Receive(t, backend.Lost(j.hold), "the loss"); !errors.Is(err, backend.ErrLost) {
			t.Errorf("after DROP DATABASE: %v", err)
		}
	})
}

func TestVersionsPessimisticOutlastsOtherMaintenance(t *testing.T) {
	t.Parallel()
	j := startPessimisticJob(t)
	keepsProgramsOut := func(after string) {
		t.Helper()
		if err := j.admin.Try("SELECT * FROM dlock_lock WHERE ns = 'dlock' AND name = 'j' FOR UPDATE NOWAIT"); !rowIsLocked(err) {
			t.Fatalf("after %s, a program's FOR UPDATE gets: %v", after, err)
		}
	}
	j.admin.Do("CREATE DATABASE other")
	j.awaitProbes(t)
	keepsProgramsOut("CREATE DATABASE")

	j.admin.Do("FLUSH TABLES WITH READ LOCK")
	j.awaitProbes(t)
	j.admin.Do("UNLOCK TABLES")
	keepsProgramsOut("FLUSH TABLES WITH READ LOCK")
	backendtest.MustRelease(t, j.hold)
}
