//go:build testall

package testscripts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/postgrestest"
)

// subscription is logical replication of all tables of an application.
type subscription struct {
	publisher, subscriber *postgrestest.Server
	orders                int
}

func startSubscription(t *testing.T) *subscription {
	s := &subscription{publisher: postgrestest.Start(t, "wal_level=logical"), subscriber: postgrestest.Start(t, "wal_retrieve_retry_interval=100ms")}
	const createOrders = "CREATE TABLE orders (id int PRIMARY KEY)"
	s.publisher.Do(createOrders, "CREATE PUBLICATION everything FOR ALL TABLES")
	s.subscriber.Do(createOrders, "CREATE SUBSCRIPTION copy CONNECTION '"+s.publisher.URL("d")+"' PUBLICATION everything")
	s.replicates(t)
	return s
}

func (s *subscription) replicates(t *testing.T) {
	t.Helper()
	s.orders++
	s.publisher.Do(fmt.Sprintf("INSERT INTO orders VALUES (%d)", s.orders))
	backendtest.Eventually(t, "the subscriber has all orders", func() bool { return s.subscriber.Number("SELECT count(*) FROM orders") == s.orders })
}

func TestPostgresDoctorSparesSubscribers(t *testing.T) {
	t.Parallel()
	s := startSubscription(t)
	const warning = "warn take not tested: a publication covers the table"
	doctor(t, s.publisher.URL("d"), warning, 0)
	doctor(t, s.publisher.URL("d"), warning, 1, "--strict", "nightly")
	doctor(t, s.publisher.Bouncer(t).URL("d"), warning, 0)
	doctor(t, s.publisher.URL("d"), "ok read-only no", 0) // the server's settings are still checked

	s.publisher.Do("REVOKE ALL ON SCHEMA public FROM PUBLIC", "CREATE USER job PASSWORD 'pw'", "GRANT USAGE ON SCHEMA public TO job")
	limited := "postgres://job:pw@" + s.publisher.Addr() + "/d"
	doctor(t, limited, "fail rights", 69)
	s.publisher.Do(advisedCommand(t, limited, "CREATE TABLE"))
	doctor(t, limited, warning, 0)
	s.replicates(t)
}

func TestPostgresSubscriberFollowsTheManual(t *testing.T) {
	t.Parallel()
	statement := blockBelow(t, "../docs/backends/postgres.md", "Logical replication")
	runJob := func(t *testing.T, s *subscription) {
		dir := t.TempDir()
		paste(t, dir, dir, "dlock run -b '"+s.publisher.URL("d")+"' nightly -- true")
	}
	t.Run("before the first job", func(t *testing.T) {
		s := startSubscription(t)
		s.subscriber.Do(statement)
		runJob(t, s)
		doctor(t, s.publisher.URL("d"), "ok take", 0)
		s.replicates(t)
	})
	t.Run("after it has stopped", func(t *testing.T) {
		s := startSubscription(t)
		runJob(t, s)
		backendtest.Eventually(t, "the subscriber fails", func() bool {
			return strings.Contains(s.subscriber.Log(), `relation "public.dlock_lock" does not exist`)
		})
		s.subscriber.Do(statement)
		s.replicates(t)
		s.subscriber.Do("ALTER SUBSCRIPTION copy REFRESH PUBLICATION")
		backendtest.Eventually(t, "the lock arrives", func() bool { return s.subscriber.Number("SELECT count(*) FROM dlock_lock WHERE name = 'nightly'") == 1 })
	})
}
