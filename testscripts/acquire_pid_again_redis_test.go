//go:build testall

package testscripts

import (
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/tairtest"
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
