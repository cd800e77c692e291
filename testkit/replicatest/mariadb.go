package replicatest

import (
	"fmt"
	"testing"

	"github.com/dlock/dlock/testkit/mysqltest"
)

// MariaDB is a primary with a read-only replica, behind an endpoint.
type MariaDB struct {
	*Endpoint
	Primary, Replica *mysqltest.Server

	t testing.TB
}

// StartMariaDB starts both servers.
func StartMariaDB(t testing.TB) *MariaDB {
	t.Helper()
	start := func(id int) *mysqltest.Server {
		s := mysqltest.Start(t, fmt.Sprint("--server-id=", id), "--log-bin=log", "--binlog-format=ROW", "--relay-log=relay")
		s.Do("CREATE USER job IDENTIFIED BY 'job'", "GRANT ALL ON d.* TO job") // read_only does not stop an administrator
		return s
	}
	m := &MariaDB{Primary: start(1), Replica: start(2), t: t}
	m.Endpoint = NewEndpoint(t, m.Primary.Addr())
	m.Replica.Do("SET GLOBAL read_only = 1")
	m.follow()
	return m
}

// URL returns the URL of the endpoint, without options.
func (m *MariaDB) URL() string { return "mysql://job:job@" + m.Addr() + "/d" }

// Switchover swaps the roles of the servers, and loses no transaction. Connections to the old primary stay open.
func (m *MariaDB) Switchover() {
	m.t.Helper()
	m.Primary.Do("SET GLOBAL read_only = 1")
	file, position := m.position()
	m.Replica.Do(fmt.Sprintf("DO MASTER_POS_WAIT('%s', %s)", file, position), "STOP SLAVE", "RESET SLAVE ALL")
	m.Primary, m.Replica = m.Replica, m.Primary
	m.follow()
	m.Primary.Do("SET GLOBAL read_only = 0")
	m.Route(m.Primary.Addr())
}

// follow lets the replica repeat what the primary writes from now on.
func (m *MariaDB) follow() {
	m.t.Helper()
	file, position := m.position()
	m.Replica.Do(fmt.Sprintf("CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = %d, MASTER_USER = '%s', MASTER_PASSWORD = '%s', "+
		"MASTER_LOG_FILE = '%s', MASTER_LOG_POS = %s", m.Primary.Port, mysqltest.User, mysqltest.Password, file, position), "START SLAVE")
}

// position returns the end of the primary's binary log.
func (m *MariaDB) position() (file, position string) {
	m.t.Helper()
	c := m.Primary.Conn("d")
	defer c.Close()
	status := c.Rows("SHOW MASTER STATUS")[0]
	return status[0], status[1]
}
