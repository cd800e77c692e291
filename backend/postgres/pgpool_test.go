//go:build testall

package postgres

import (
	"testing"

	"github.com/dlock/dlock/testkit/postgrestest"
)

// Pgpool-II sends a statement to the primary if it begins with a comment.
func TestReadsAskPgpoolForThePrimary(t *testing.T) {
	t.Parallel()
	const query = "SELECT current_query()"
	if got, err := ask(t, use(t, postgrestest.Start(t).URL("d")), query); got != "/*NO LOAD BALANCE*/ "+query {
		t.Errorf("the server got %q: %v", got, err)
	}
}
