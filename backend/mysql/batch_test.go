//go:build testall

package mysql

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// numbered returns the names 1 to n.
func numbered(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(i+1))
	}
	return names
}

func TestOneMoreThanABatch(t *testing.T) {
	server := mysqltest.Start(t)
	server.Do(ddl)
	b := use(t, server.URL("d"))
	fill := func(ns string, rows int, token, holders, updated string) {
		server.Do(fmt.Sprintf("INSERT INTO dlock_lock SELECT X'%x', seq, %s, %s, 1, 1, '2020-01-01', %s, 3600e6, %s, NULL FROM seq_1_to_%d",
			ns, token, holders, never, updated, rows))
	}
	with := func(t *testing.T, do request) {
		t.Helper()
		if err := b.with(t.Context(), do); err != nil {
			t.Fatal(err)
		}
	}

	t.Run("locks, periods and revocations", func(t *testing.T) {
		names := numbered(batchSize + 1)
		fill("dlock", len(names), "seq", "''", now)
		fill(b.periodNS(), len(names), "''", "seq", now)
		fill(revokedNS, len(names), "''", "'root'", now)
		isIncomplete := func(s backend.Status) bool {
			return len(s.Holders) != 1 || !s.Holders[0].Revoked || s.Period == nil || string(s.Period.Text) != s.Name
		}
		for _, asked := range [][]string{nil, names} {
			list, err := b.Inspect(t.Context(), asked...)
			if err != nil || len(list) != len(names) {
				t.Fatalf("with %d names: %d locks, %v", len(asked), len(list), err)
			}
			if i := slices.IndexFunc(list, isIncomplete); i >= 0 {
				t.Errorf("with %d names: %+v", len(asked), list[i])
			}
		}
	})

	t.Run("alive locks", func(t *testing.T) {
		tokens := numbered(batchSize + 1)
		connected := []string{tokens[1], tokens[batchSize]}
		for _, token := range connected {
			server.Conn("d").Do("DO GET_LOCK('" + aliveLock(token) + "', 0)")
		}
		with(t, func(ctx context.Context, s *session) error {
			alive, err := s.alive(ctx, tokens)
			found := slices.DeleteFunc(slices.Clone(tokens), func(token string) bool { return !alive[token] })
			if len(alive) != len(tokens) || !slices.Equal(found, connected) {
				t.Errorf("of %d tokens, %v are alive", len(alive), found)
			}
			return err
		})
	})

	t.Run("marks", func(t *testing.T) {
		names, conn := numbered(marksBatch+1), server.Conn("d")
		c := markConn{b: b, taken: map[string]bool{}}
		defer c.close()
		for _, round := range []struct{ take, release []string }{{take: names}, {release: names}} {
			err := c.update(round.take, round.release, false)
			used := int(conn.Number(fmt.Sprint("SELECT COUNT(IS_USED_LOCK(CONCAT(seq))) FROM seq_1_to_", len(names))))
			if err != nil || used != len(round.take) || len(c.taken) != used {
				t.Errorf("the server has %d named locks and dlock %d, want %d: %v", used, len(c.taken), len(round.take), err)
			}
		}
	})

	t.Run("old rows", func(t *testing.T) {
		fill("old", sweepBatch+1, "''", "''", "'2001-01-01'")
		for _, want := range []string{"1", "0"} {
			with(t, func(ctx context.Context, s *session) error { return s.sweep(ctx) })
			if left := server.Conn("d").One("SELECT COUNT(*) FROM dlock_lock WHERE ns = 'old'"); left != want {
				t.Errorf("%s rows are left, want %s", left, want)
			}
		}
	})
}
