package backend

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestReloader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type options struct{ address, password string }
		now, failure := options{"db:1", "two"}, error(nil)
		var warnings []string
		r := &Reloader[options]{
			Read:    func() (options, error) { return now, failure },
			Address: func(o options) string { return o.address },
			Warn:    func(s string) { warnings = append(warnings, s) },
		}
		want := func(password string, ok bool) {
			t.Helper()
			if o, got := r.Reload("db:1"); got != ok || o.password != password {
				t.Errorf("got %q, %v; want %q, %v", o.password, got, password, ok)
			}
		}
		want("two", true)
		want("", false) // within the same second
		time.Sleep(reloadPause)
		failure = errors.New("no such file")
		want("", false)
		for range 2 {
			time.Sleep(reloadPause)
			now, failure = options{"other:1", "three"}, nil
			want("three", true)
		}
		if !slices.Equal(warnings, []string{"the settings now name other:1; this process stays at db:1 and only takes the new credentials"}) {
			t.Errorf("warnings: %q", warnings)
		}
	})
	if _, ok := new(Reloader[int]).Reload(""); ok {
		t.Error("an empty Reloader read something")
	}
}

// TestReloaderConnects checks that only credentials that worked before are read again.
func TestReloaderConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		valid, file, used := "one", "one", "wrong"
		r := &Reloader[string]{Read: func() (string, error) { return file, nil }, Address: func(string) string { return "" }}
		connect := func() error {
			return r.Connect("", func() error {
				if used != valid {
					return &ServiceError{Msg: "refused", Kind: ErrDenied, Final: true}
				}
				return nil
			}, func(err error) bool { return errors.Is(err, ErrDenied) }, func(s string) { used = s })
		}
		if err := connect(); !errors.Is(err, ErrDenied) || Retryable(err) {
			t.Errorf("a wrong password: %v", err)
		}
		used = "one"
		if err := connect(); err != nil {
			t.Error(err)
		}
		valid = "two"
		if err := connect(); !Retryable(err) {
			t.Errorf("before the file has the new password: %v", err)
		}
		file = "two"
		time.Sleep(reloadPause)
		if err := connect(); err != nil {
			t.Error(err)
		}
	})
}

// An answer, even a refusal, tells more than the silence after it.
func TestFailures(t *testing.T) {
	readOnly, loading := errors.New("read-only"), errors.New("loading")
	silent := fmt.Errorf("cut off: %w", ErrNoAnswer)
	var told []error
	f := Failures{Tell: func(err error) { told = append(told, err) }}
	f.End() // nothing has failed
	for _, err := range []error{silent, readOnly, silent, loading} {
		f.Add(err)
	}
	f.End()
	f.Add(silent)
	if want := []error{silent, readOnly, readOnly, loading, nil, silent}; !slices.Equal(told, want) {
		t.Errorf("told %v, want %v", told, want)
	}
}
