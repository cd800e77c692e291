package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
)

// lockTimeout is how long a statement waits while another program has locked the table or a row. It ends before dlock gives
// the request up, since the server would otherwise keep a connection for each attempt.
const lockTimeout = 1500 * time.Millisecond

// localSettings returns the statement with which dlock begins a transaction. Its settings end with that transaction, so the
// other clients of a pooler don't get them. It has to be a statement of its own, because the server already waits for a locked
// table while it parses one.
//
// With synchronous_commit off, a crash could lose a lock that was granted. "local" waits for the disk, but for no standby.
func localSettings(ctx context.Context) string {
	timeout := lockTimeout
	if purposeOf(ctx).inspecting {
		timeout = retry.QuerySilence // the check takes a locked table for a slow server, and raises no alarm before this time
	}
	return fmt.Sprintf("SELECT set_config('lock_timeout', '%dms', true), "+
		"CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'local', true) END", timeout.Milliseconds())
}
