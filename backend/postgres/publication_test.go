//go:build testall

package postgres

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/backendtest/postgrestest"
	"github.com/dlock/dlock/backend/backendtest/relay"
	"github.com/dlock/dlock/internal/trial"
)

func TestVersionsVetoOfTheTestLock(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level=logical", "max_replication_slots=30")
	server.Do("CREATE USER job PASSWORD 'pw'")
	const (
		subscribe  = "SELECT pg_create_logical_replication_slot(current_database(), 'pgoutput')"
		publishAll = "CREATE PUBLICATION p FOR ALL TABLES"
		addSchema  = `CREATE SCHEMA "My jobs" AUTHORIZATION job`
		inSchema   = "?schema=My%20jobs"
	)
	addTable := createTable + "; GRANT ALL ON dlock_lock TO job"
	type setup struct {
		name, options string
		statements    []string
		veto          bool
	}
	setups := []setup{
		{"all tables", "", []string{publishAll, subscribe}, true},
		{"all tables, in a schema", inSchema, []string{addSchema, publishAll, subscribe}, true},
		{"an administrator's table", "", []string{addTable, publishAll, subscribe}, true},
		{"the table by name", "", []string{addTable, "CREATE PUBLICATION p FOR TABLE dlock_lock", subscribe}, true},
		{"a table in use", "", []string{addTable, "INSERT INTO dlock_lock VALUES ('dlock', 'j', '', '')", publishAll, subscribe}, false},
		{"another table", "", []string{"CREATE TABLE orders (id int)", "CREATE PUBLICATION p FOR TABLE orders", subscribe}, false},
		{"an empty publication", "", []string{"CREATE PUBLICATION p", subscribe}, false},
		{"subscribers of other databases", "", []string{publishAll}, false},
		{"hidden catalogs", "", []string{"REVOKE SELECT ON pg_replication_slots FROM PUBLIC"}, false},
	}
	if server.Number("SHOW server_version_num") >= 150000 {
		const publishSchema = `CREATE PUBLICATION p FOR TABLES IN SCHEMA "My jobs"`
		setups = append(setups,
			setup{"the schema", inSchema, []string{addSchema, publishSchema, subscribe}, true},
			setup{"another schema", "", []string{addSchema, publishSchema, subscribe}, false})
	}
	for i, tt := range setups {
		database := fmt.Sprint("db", i)
		server.Database(database)
		for _, statement := range tt.statements {
			do(t, server.URL(database), statement)
		}
		b := use(t, "postgres://job:pw@"+server.Addr()+"/"+database+tt.options)
		_, err := b.Inspect(trial.With(t.Context()), "other")
		if vetoed := errors.As(err, new(*trial.Veto)); vetoed != tt.veto || (err != nil && !vetoed) {
			t.Errorf("%s: %v, want a veto: %t", tt.name, err, tt.veto)
		}
		if _, err := b.Inspect(t.Context(), "other"); err != nil {
			t.Errorf("%s, without a trial: %v", tt.name, err)
		}
	}
}

// With this URL, a standby answers Inspect if the primary is slow. But it doesn't know the primary's subscribers.
func TestVetoComesFromThePrimary(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t, "wal_level=logical")
	standby := primary.Standby()
	primary.Do("CREATE PUBLICATION p FOR ALL TABLES", "SELECT pg_create_logical_replication_slot('copy', 'pgoutput')")
	slow := relay.New(t, primary.Addr())
	slow.DelayReplies(hostLimit / 2) // a login takes several round trips
	b := use(t, postgrestest.URL(standby.Addr()+","+slow.Addr(), "d")+"?target_session_attrs=any")
	if _, err := b.Inspect(trial.With(t.Context()), "j"); !errors.As(err, new(*trial.Veto)) {
		t.Errorf("%v, want a veto", err)
	}
}

func TestManualHasTheStatementForTheTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/backends/postgres.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Logical replication\n")
	_, block, _ := strings.Cut(section, "```text\n")
	printed, _, _ := strings.Cut(block, ";\n```")
	if want := (Options{Schema: defaultSchema}).addSchema(createTable); !slices.Equal(strings.Fields(printed), strings.Fields(want)) {
		t.Errorf("the manual has:\n%s\nbut dlock runs:\n%s", printed, want)
	}
}
