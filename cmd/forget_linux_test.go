//go:build !portable

package cmd

import (
	"fmt"
	"testing"

	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/testkit/backendtest"
)

// Each line of the kernel's list takes allocations, so they show how often it is read.
func TestForgetSharesTheKernelsList(t *testing.T) {
	unrelated := file.New(file.Options{Dir: t.TempDir()})
	for i := range 100 {
		defer backendtest.MustRelease(t, backendtest.MustAcquire(t, unrelated, backendtest.Request(fmt.Sprint(i), backendtest.Exclusive)))
	}
	dir := t.TempDir()
	b := file.New(file.Options{Dir: dir})
	cost := func(locks int) float64 {
		return testing.AllocsPerRun(1, func() {
			args := []string{"forget", "--backend", "file://" + dir}
			for i := range locks {
				name := fmt.Sprint("job", i)
				backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Exclusive)))
				args = append(args, name)
			}
			root := newRootCmd(quietApp())
			root.SetArgs(args)
			if err := root.Execute(); err != nil {
				t.Fatal(err)
			}
		})
	}
	if one, many := cost(1), cost(50); many > 10*one {
		t.Errorf("one lock takes %.0f allocations, and 50 locks take %.0f", one, many)
	}
	if left, err := b.Inspect(t.Context()); len(left) > 0 || err != nil {
		t.Errorf("%d locks are left: %v", len(left), err)
	}
}
