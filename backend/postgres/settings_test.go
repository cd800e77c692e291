package postgres

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
)

// setEnvironment leaves only these variables of PostgreSQL, and makes a home directory with these files.
func setEnvironment(t *testing.T, variables string, files map[string]string) {
	t.Helper()
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "PG") {
			t.Setenv(name, "") // restores it after the test
			os.Unsetenv(name)
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("PGSYSCONFDIR", home)
	for v := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDemandForTLSStays(t *testing.T) {
	files := map[string]string{".pg_service.conf": "[odd]\nreplication=false\nsslmode=require\n"}
	for _, tt := range []struct{ options, variables, want string }{
		{"sslrootcert=system", "PGSSLMODE=disable", "verify-full"},
		{"sslnegotiation=direct", "PGSSLMODE=prefer", "require"},
		{"sslnegotiation=direct", "PGSSLMODE=verify-full", "verify-full"},
		{"requiressl=1", "PGSSLMODE=prefer", "require"},
		{"sslmode=prefer&ssl=true", "", "require"},
		{"", "PGSERVICE=odd", "require"},
		{"sslmode=disable", "PGSSLROOTCERT=system PGREQUIRESSL=1", "disable"},
	} {
		setEnvironment(t, tt.variables, files)
		if o, err := ParseURL("postgres://u@h/d?" + tt.options); string(o.Server.SSLMode) != tt.want || err != nil {
			t.Errorf("%+v: %q, %v", tt, o.Server.SSLMode, err)
		}
	}
}

func TestURLDecides(t *testing.T) {
	files := map[string]string{".pg_service.conf": "[shop]\nhost=shop\nport=6000\ndbname=app\n[bad]\npassword s3cret\n[ twice ]\ndbname=a\ndbname=b\n"}
	for _, tt := range []struct{ url, variables, place, says string }{
		{"u@h/d", "PGHOST=a,b PGPORT=1,2 PGHOSTADDR=127.0.0.9 PGDATABASE=app PGGSSENCMODE=disable", "h:5432 d", ""},
		{"u@h/d?pgbouncer=true&pool=5", "PGSERVICE=shop", "h:5432 d", ""},
		{"u@h/d", "PGSERVICE=bad PGPORT=5432", "h:5432 d", ""},
		{"h/d", "PGSERVICE=shop", "h:5432 d", ""},
		{"u@h:5432/d", "PGPORT=x", "h:5432 d", ""},
		{"u@h/d", "PGPORT=6000", "h:6000 d", "PGPORT"},
		{"u@h:1,i/d", "PGPORT=6000", "h:1,i:6000 d", "PGPORT"},
		{"u@h,i:1/d", "PGPORT=2,3", "h:5432,i:1 d", ""},
		{"u@h?service=twice", "", "h:5432 b", "line 9"},
		{"u@h/d?service=twice", "", "h:5432 d", ""},
		{"u@h", "PGDATABASE=app", "h:5432 app", "PGDATABASE"},
		{"h", "PGUSER=ann", "h:5432 ann", "PGUSER"},
		{"u@h/d", "PGSSLCRL=/crl", "h:5432 d", "cannot enforce"},
		{"", "PGSERVICE=shop", "shop:6000 app", ""},
		{"h/d?service=bad", "", "", "line 6"},
		{"h/d?gssencmode=require", "", "", "cannot enforce"},
		{"h/d?channel_binding=s3cret", "", "", "must be one of"},
	} {
		setEnvironment(t, "PGUSER=u "+tt.variables, files) // in a container, the account may have no name
		place, said := "", ""
		if b, err := Open("postgres://"+tt.url, backend.Settings{Alert: func(msg string) { said += msg }}); err != nil {
			said = err.Error()
		} else {
			l := b.(backend.Locator).Locate("j")
			place = l[0].Value + " " + l[1].Value
		}
		if place != tt.place || !strings.Contains(said, tt.says) || tt.says == "" && said != "" || strings.Contains(said, "s3cret") {
			t.Errorf("%+v: the lock is at %q, and dlock says %q", tt, place, said)
		}
	}
}

// TestJobOptions checks that dlock adds to PGOPTIONS only if the job is read-only.
func TestJobOptions(t *testing.T) {
	for options, added := range map[string]string{"--timezone=UTC": "", "--default-transaction-read-only=on": " -c default_transaction_read_only=off"} {
		setEnvironment(t, "PGOPTIONS="+options, nil)
		if o, err := ParseURL("postgres://u@/d"); err != nil || o.Server.Options != options+added {
			t.Errorf("%s: %q, %v", options, o.Server.Options, err)
		}
	}
}
