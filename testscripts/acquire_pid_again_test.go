package testscripts

import (
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/backendtest/redistest"
	"github.com/dlock/dlock/backend/backendtest/relay"
	"github.com/dlock/dlock/backend/backendtest/tairtest"
	"github.com/dlock/dlock/internal/locks/acquire"
)

// The release of the first call travels slowly, so the second call overtakes it.
func TestScriptCanBeCalledAgainAtOnce(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", "--slots 1", "--shared --token-file token"} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			server, dir := redistest.Start(t), t.TempDir()
			slow := relay.New(t, server.Addr())
			slow.Distance(300 * time.Millisecond)
			c := shell(dir, dir, `for url in $URLS; do sh -c 'dlock acquire -b $0 -n $FLAGS --pid $$ j || exit' $url || exit; done`)
			c.Env = append(c.Env, "FLAGS="+flags, "URLS=redis://"+slow.Addr()+" "+server.URL())
			if out, err := c.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

func TestNoWaitDoesNotWaitForTheSubshellOfAnEndedScript(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const script = `(dlock acquire --pid $$ j; touch held; while [ -e held ]; do sleep 0.05; done) >/dev/null 2>&1 &
		until [ -e held ]; do sleep 0.05; done`
	if err := shell(dir, dir, script).Run(); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	out, _ := shell(dir, dir, "dlock run -n j -- true").CombinedOutput()
	if took := time.Since(began); !strings.Contains(string(out), "busy") || took >= acquire.AnswerLimit {
		t.Errorf("after %v: %q, want a busy lock at once", took, out)
	}
	if out, err := shell(dir, dir, "rm held; dlock run -w 1m j -- true").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The second call comes when the release has cleared the record, but not yet the key.
func TestScriptCanBeCalledAgainDuringAReleaseOnTair(t *testing.T) {
	t.Parallel()
	server, dir := tairtest.Start(t), t.TempDir()
	slow := relay.New(t, server.Addr())
	slow.Distance(300 * time.Millisecond)
	c := shell(dir, dir, `sh -c 'dlock acquire -b $SLOW --reason first --pid $$ j || exit' || exit
		while dlock inspect j | grep -q first; do :; done
		dlock run -n j -- true`)
	c.Env = append(c.Env, "SLOW=tair://"+slow.Addr(), "DLOCK_BACKEND=tair://"+server.Addr())
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
