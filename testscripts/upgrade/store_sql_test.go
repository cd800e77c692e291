package upgrade

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// placeName returns the name of a place's database or prefix.
func placeName(place int) string { return fmt.Sprint("place", place) }

type mysqlServer struct {
	*mysqltest.Server
	mode string
}

func startMySQL(mode string) func(*testing.T) store {
	return func(t *testing.T) store { return mysqlServer{mysqltest.Start(t), mode} }
}

func (m mysqlServer) create(_ *testing.T, place int) string {
	m.Database(placeName(place))
	return m.URL(placeName(place)) + "?mode=" + m.mode
}

func (m mysqlServer) dump(_ *testing.T, place int) (entries []entry) {
	c := m.Conn(placeName(place))
	for _, row := range c.Rows("SHOW TABLES") {
		table := row[0]
		entries = append(entries, entry{Value: c.Rows("SHOW CREATE TABLE " + table)[0][1]})
		var columns []string
		for _, column := range c.Rows("SHOW COLUMNS FROM " + table) {
			columns = append(columns, "QUOTE(`"+column[0]+"`)")
		}
		for _, values := range c.Rows("SELECT " + strings.Join(columns, ", ") + " FROM " + table) {
			entries = append(entries, entry{Value: "INSERT INTO " + table + " VALUES (" + strings.Join(values, ", ") + ")"})
		}
	}
	return entries
}

func (m mysqlServer) restore(_ *testing.T, place int, s *sample) {
	c := m.Conn(placeName(place))
	for _, e := range s.Entries {
		c.Do(e.Value)
	}
}

type postgresServer struct{ *postgrestest.Server }

func startPostgres(t *testing.T) store { return postgresServer{postgrestest.Start(t)} }

func (p postgresServer) create(_ *testing.T, place int) string {
	p.Database(placeName(place))
	return p.URL(placeName(place))
}

func (p postgresServer) dump(t *testing.T, place int) (entries []entry) {
	c := exec.Command(daemon.Find(t, "pg_dump", "make test BACKEND=postgres"), "--inserts", "--no-owner", p.URL(placeName(place)))
	c.Env, c.Stderr = append(c.Environ(), "PGOPTIONS=-c bytea_output=escape -c timezone=UTC"), t.Output()
	out, err := c.Output()
	check(t, err)
	for _, statement := range regexp.MustCompile(`(?ms)^(CREATE|ALTER|INSERT|COMMENT|SELECT pg_catalog.setval)\b.*?;$`).FindAllString(string(out), -1) {
		entries = append(entries, entry{Value: statement})
	}
	return entries
}

func (p postgresServer) restore(t *testing.T, place int, s *sample) {
	c, err := pgconn.Connect(t.Context(), p.URL(placeName(place)))
	check(t, err)
	defer c.Close(t.Context())
	for _, e := range s.Entries {
		check(t, c.Exec(t.Context(), e.Value).Close())
	}
}
