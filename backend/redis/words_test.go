package redis

import (
	"errors"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
)

type serverAnswer string

func (a serverAnswer) Error() string { return string(a) }
func (serverAnswer) RedisError()     {}

func TestKeyIsNoErrorText(t *testing.T) {
	b := New(Options{Addrs: []string{"127.0.0.1:1"}})
	defer b.Close()
	for _, key := range []string{"check-OOM", "alert: NOAUTH", "db-READONLY", "channel script", "run the 'job'", "not allowed from script"} {
		for answer, want := range map[serverAnswer]string{
			serverAnswer("ERR unknown command 'evalsha', with args beginning with: '1' '" + key + "' "): "does not have the command EVALSHA",
			serverAnswer("NOPERM User job has no permissions to access the '" + key + "' key"):          "does not allow the keys of the lock",
		} {
			err := b.translate(rediscommon.NameCommand("", answer))
			if !errors.Is(err, backend.ErrDenied) || !backend.Unchanged(err) || !strings.Contains(err.Error(), want) || isNoMaster(answer) {
				t.Errorf("%s: got %v, want %q", answer, err, want)
			}
		}
	}
}
