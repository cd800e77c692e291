package backend

import (
	"errors"
	"net/url"
	"testing"
)

func TestDeprecatedURLFunctions(t *testing.T) {
	u, err := url.Parse("zk://host/a@b?recipe=rwlock")
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckURLPath(u); !errors.Is(err, ErrInvalid) {
		t.Errorf("an unescaped @: %v", err)
	}
	if SetURLPath(u, "/c d@e"); CheckURLPath(u) != nil || u.String() != "zk://host/c%20d%40e?recipe=rwlock" {
		t.Errorf("after SetURLPath: %v, %v", u, CheckURLPath(u))
	}
	if options, err := URLOptions(u, "recipe"); options["recipe"] != "rwlock" {
		t.Errorf("a known option: %v, %v", options, err)
	}
	if _, err := URLOptions(u, "acl"); !errors.Is(err, ErrInvalid) {
		t.Errorf("an unknown option: %v", err)
	}
	if c, err := TLSConfig("", "", "unused.key", "db"); err != nil || c.ServerName != "db" {
		t.Errorf("a key without a certificate: %v", err)
	}
}
