//go:build testall

package torture_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/zktest"
	"github.com/dlock/dlock/testscripts/torture"
)

// kindsOfHolder are scripts that run $WORK under the lock $NAME. $HOLD is dlock with the URL of one member.
var kindsOfHolder = map[string]string{
	"run":         `exec $HOLD run --ttl 15s $NAME -c "$WORK"`,
	"slot":        `exec $HOLD run --ttl 15s --slots 1 $NAME -c "$WORK"`,
	"shared":      `exec $HOLD run --ttl 15s --shared $NAME -c "$WORK"`,
	"pid":         `$HOLD acquire --ttl 15s --pid $$ $NAME && eval "$WORK"`,
	"step":        `exec $HOLD run --token $($HOLD acquire --ttl 15s $NAME) $NAME -c "$WORK"`,
	"slot-step":   `exec $HOLD run --token $($HOLD acquire --ttl 15s --slots 1 $NAME) $NAME -c "$WORK"`,
	"shared-step": `exec $HOLD run --token $($HOLD acquire --ttl 15s --shared $NAME) $NAME -c "$WORK"`,
}

// TestMemberGoesAway takes away the only member of a cluster that the holders know. Their commands must be dead when
// somebody gets the lock through another member.
func TestMemberGoesAway(t *testing.T) {
	t.Run("consul", func(t *testing.T) {
		c := startConsulCluster(t)
		loseMember(t, c.servers[0].URL(), c.servers[1].URL(), func() { c.remove(c.servers[0]) })
	})
	t.Run("etcd", func(t *testing.T) {
		servers := etcdtest.Cluster(t)
		var status struct {
			Header struct {
				Member uint64 `json:"member_id,string"`
			}
		}
		if err := json.Unmarshal([]byte(servers[0].Post("maintenance/status", struct{}{})), &status); err != nil {
			t.Fatal(err)
		}
		loseMember(t, servers[0].URL(), servers[1].URL(), func() {
			backendtest.Eventually(t, "the member is removed", func() bool { // etcd refuses that in a cluster's first seconds
				_ = servers[1].Ctl("member", "remove", strconv.FormatUint(status.Header.Member, 16)).Run()
				select {
				case <-servers[0].Exited():
					return true
				default:
					return false
				}
			})
		})
	})
	t.Run("zookeeper", func(t *testing.T) {
		ensemble := zktest.StartEnsemble(t, 3)
		leader := ensemble.Leader(t)
		loseMember(t, leader.URL(), ensemble.Follower(t).URL(), leader.Kill)
	})
}

func loseMember(t *testing.T, url, otherURL string, takeAway func()) {
	const work = `trap '' TERM; exec 9>$NAME; flock 9; touch $NAME.started; sleep 300`
	dlock, dir := torture.Program("dlock"), t.TempDir()
	for name, script := range kindsOfHolder {
		holder := exec.Command("sh", "-c", script)
		holder.Dir = dir
		holder.Env = append(os.Environ(), "HOLD="+dlock+" -b "+url, "NAME="+name, "WORK="+work)
		holder.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		if err := holder.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = syscall.Kill(-holder.Process.Pid, syscall.SIGKILL)
			_ = holder.Wait()
		})
		backendtest.Eventually(t, name+" starts", func() bool {
			_, err := os.Stat(filepath.Join(dir, name+".started"))
			return err == nil
		})
	}
	takeAway()
	ctx, cancel := context.WithTimeout(t.Context(), 3*backendtest.Patience)
	defer cancel()
	var followers sync.WaitGroup
	for name := range kindsOfHolder {
		followers.Go(func() {
			next := exec.CommandContext(ctx, dlock, "-b", otherURL, "run", name, "--", "flock", "--verbose", "-n", filepath.Join(dir, name), "true")
			if out, err := next.CombinedOutput(); err != nil {
				t.Errorf("the holder after a %s: %v\n%s", name, err, out)
			}
		})
	}
	followers.Wait()
}
