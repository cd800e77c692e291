//go:build testall

package etcd_test

import (
	"errors"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/etcdtest"
)

func TestDamagedPeriod(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	b := open(t, server.URL()+"/x")
	server.Post("kv/put", map[string]any{"key": []byte("x.dlock/j/period"), "value": []byte("garbage")})
	if _, err := b.LoadPeriod(t.Context(), "j"); !errors.Is(err, backend.ErrUnavailable) || backend.Retryable(err) {
		t.Errorf("%v, want a final %v", err, backend.ErrUnavailable)
	}
	forget := b.Forget(t.Context(), "j")
	if p, err := b.LoadPeriod(t.Context(), "j"); forget != nil || err != nil || p.Text != nil {
		t.Errorf("after forget: %q, %v, %v", p.Text, forget, err)
	}
}
