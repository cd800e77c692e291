//go:build testall

package testscripts

import (
	"testing"

	"github.com/dlock/dlock/testkit/redistest"
)

// The keeper has left the directory, and needs the new password for the release.
func TestKeeperRereadsARelativeBackendFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := shell(dir, dir, `set -e
		mkdir -p real/job; ln -s real/job link; cd link
		echo "redis://:one@$SERVER" >../url
		token=$(dlock acquire --pid $$ --backend-file ../url j)
		echo "redis://:two@$SERVER" >../url
		redis-cli -u "redis://$SERVER" -a one config set requirepass two
		redis-cli -u "redis://$SERVER" -a two client kill type normal
		dlock release --backend-file ../url j "$token"
		dlock run --backend-file ../url -n j -- true`)
	c.Env = append(c.Env, "SERVER="+redistest.Start(t, "--requirepass", "one").Addr())
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
