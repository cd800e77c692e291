//go:build testall

package postgrestest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// A test may set such variables for the dlock that it starts.
func TestServerIgnoresTheUsersSettings(t *testing.T) {
	const count = "SELECT count(*) FROM pg_database WHERE datname = 'created'"
	users := Start(t)
	services := filepath.Join(t.TempDir(), "services")
	if err := os.WriteFile(services, fmt.Appendf(nil, "[shop]\nhost=127.0.0.1\nport=%d\n", users.Port), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PGSERVICEFILE", services)
	for name, value := range map[string]string{"PGSERVICE": "shop", "PGHOSTADDR": "127.0.0.2", "PGCHANNELBINDING": "require"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			s := Start(t)
			s.Database("created")
			if s.Standby().Number(count) != 1 {
				t.Error("the standby lacks the database")
			}
		})
	}
	if users.Number(count) != 0 {
		t.Error("the database was created on the user's server")
	}
}
