package backend_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
)

var testSchemes = []backend.Scheme{
	{Name: "redis", Port: "1", MinHosts: 1, MaxHosts: 1, Options: []string{"user", "password"}, Ignored: []string{"pool"}},
	{Name: "mysql", Port: "1", MaxHosts: 1},
	{Name: "redlock", Port: "1", MinHosts: 1, MaxHosts: backend.AnyHosts, Logins: true},
	{Name: "etcd", Port: "1", MinHosts: 1, MaxHosts: backend.AnyHosts},
	{Name: "file"},
}

func TestPastedURLs(t *testing.T) {
	for raw, want := range map[string][2]string{ // the address, and the password
		"valkey://u:p@h/0":                 {"redis://h:1/0", "p"},
		"jdbc:MariaDB://h:2/d":             {"mysql://h:2/d"},
		"mysql+pymysql://h/d":              {"mysql://h:1/d"},
		"file:/a@2":                        {"file:///a%402"},
		"etcd://h,::1:2,[::2]":             {"etcd://h:1,[::1]:2,[::2]:1"},
		"redis://h?pool=5":                 {"redis://h:1"},
		`redis://u:^{}[]|\"<> ü+@h`:        {"redis://h:1", `^{}[]|\"<> ü+`},
		"redis://u:100%@h":                 {"redis://h:1", "100%"},
		"redis://u:a%2Fb@c@h":              {"redis://h:1", "a/b@c"},
		"redis://u:a/b?c#d@h/0?user=x@y":   {"redis://h:1/0", "a/b?c#d"},
		"redis://:12/b=@h":                 {"redis://h:1", "12/b="},
		"redis://h:2?password=a+b@c;d%26=": {"redis://h:2", "a+b@c;d&="},
	} {
		a, err := backend.ParseAddress(raw, testSchemes)
		if got := [2]string{a.String(), a.Password + a.Options["password"]}; err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", raw, got, err, want)
		}
	}
}

// These could lead to another server than the user means, or drop a wish for security.
func TestAmbiguousURLsAreRefused(t *testing.T) {
	for _, raw := range []string{
		"redis://u:12/b@h", "redis://u:p@h/d@x", "redis://h:x?password=a@b", "redis://h?typo=a@b", "redis://h?sll=true", "mysql+ssl://h/d", "redis:/h",
	} {
		if a, err := backend.ParseAddress(raw, testSchemes); !errors.Is(err, backend.ErrInvalid) {
			t.Errorf("%s: %v, %v", raw, a, err)
		}
	}
}

// Without its "@", a login would pass for the start of an IPv6 address, which every message shows.
func TestLoginWithoutAtIsRefused(t *testing.T) {
	for _, raw := range []string{
		"redis://u:s3creth:2", "redis://:s3creth:2/0", "redis://u:p@ss:s3creth:2",
		"redlock://u:p@h,u:s3creth:2,u:p@i", "redlock://h,i,:s3creth:2", "etcd://u:p@h,u:s3creth:2",
	} {
		if a, err := backend.ParseAddress(raw, testSchemes); !errors.Is(err, backend.ErrInvalid) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v, %v", raw, a, err)
		}
	}
}
