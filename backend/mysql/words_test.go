package mysql

import (
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/dlock/dlock/backend"
)

func TestNameIsNoErrorText(t *testing.T) {
	for message, unsupported := range map[string]bool{
		"Duplicate entry 'dlock-set pxc_strict_mode' for key 'PRIMARY'":                     false,
		"Duplicate entry 'dlock-it's allowed only with dual' for key 'PRIMARY'":             false,
		"Percona-XtraDB-Cluster prohibits use of GET_LOCK with pxc_strict_mode = ENFORCING": true,
		"get_lock('j', 0) allowed only with dual":                                           true,
	} {
		if err := fromServer("db", &mysql.MySQLError{Number: 1105, Message: message}); errors.Is(err, backend.ErrUnsupported) != unsupported {
			t.Errorf("%s: got %v", message, err)
		}
	}
}
