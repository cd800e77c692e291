//go:build testall

package testscripts

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/backendtest/mysqltest"
	"github.com/dlock/dlock/backend/backendtest/postgrestest"
)

// TestSetupOfTheSQLPages runs the printed statements on a new server. They must be enough for a run and for dlock doctor.
func TestSetupOfTheSQLPages(t *testing.T) {
	t.Parallel()
	t.Run("mysql", func(t *testing.T) {
		server := mysqltest.Start(t)
		server.Do(printedSetup(t, "../docs/backends/mysql.md")...)
		useAsNewUser(t, "mysql", server.Addr())
	})
	t.Run("postgres", func(t *testing.T) {
		server := postgrestest.Start(t)
		server.Do(printedSetup(t, "../docs/backends/postgres.md")...)
		useAsNewUser(t, "postgres", server.Addr())
	})
}

// printedSetup returns the statements of a page. It renames their user, because the test servers have one called dlock.
func printedSetup(t *testing.T, page string) []string {
	text := strings.NewReplacer(" dlock", " newuser", "…", "secret").Replace(blockBelow(t, page, "Permissions"))
	return submatches(text, `(?m)^(.*);$`)
}

func useAsNewUser(t *testing.T, scheme, addr string) {
	dir := t.TempDir()
	paste(t, dir, dir, "export DLOCK_BACKEND="+scheme+"://newuser:secret@"+addr+"/locks; dlock run nightly -- true; dlock doctor")
}
