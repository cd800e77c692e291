package redis

import (
	"errors"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
)

// fails wants an error of a kind, in words, with nothing secret in it.
func fails(t *testing.T, err, kind error, words string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "\n") {
		t.Errorf("error %q, want %q with %q and no secret", err, kind, words)
	}
}

func TestParseURL(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]struct {
		address string
		check   func(Options) bool
	}{
		"redis://h":                                     {"redis://h:6379", nil},
		"redis://h/":                                    {"redis://h:6379", nil},
		"redis://h:1/2":                                 {"redis://h:1/2", func(o Options) bool { return o.DB == 2 }},
		"redis://h:1?db=2&replicas=3":                   {"redis://h:1/2", func(o Options) bool { return o.Replicas == 3 }},
		"redis://[::1]":                                 {"redis://[::1]:6379", nil},
		"redis://:secret@h":                             {"redis://h:6379", func(o Options) bool { return o.Password == "secret" && o.Username == "" }},
		"redis://jim:secret%2F%23@h":                    {"redis://h:6379", func(o Options) bool { return o.Password == "secret/#" && o.Username == "jim" }},
		"rediss://h":                                    {"rediss://h:6379", func(o Options) bool { return o.TLS != nil }},
		"rediss://h?server-name=n":                      {"rediss://h:6379", func(o Options) bool { return o.TLS.ServerName == "n" }},
		"redis+unix:///a/b":                             {"redis+unix:///a/b", nil},
		"redis+unix://u:secret@/a/b?db=4":               {"redis+unix:///a/b?db=4", func(o Options) bool { return o.Password == "secret" && o.DB == 4 }},
		"redis+sentinel://a,b:2,c/main":                 {"redis+sentinel://a:26379,b:2,c:26379/main", nil},
		"rediss+sentinel://a/main/5":                    {"rediss+sentinel://a:26379/main/5", func(o Options) bool { return o.DB == 5 && o.TLS != nil }},
		"redis+sentinel://a/m?sentinel-password=secret": {"redis+sentinel://a:26379/m", func(o Options) bool { return o.SentinelPassword == "secret" }},
		"redis+cluster://u:secret@a:1,b:2":              {"redis+cluster://a:1,b:2", func(o Options) bool { return o.Cluster && o.Username == "u" }},
		"redis+cluster://a/0":                           {"redis+cluster://a:6379", nil},
		"redis://h?username=u&password=secret+":         {"redis://h:6379", func(o Options) bool { return o.Username == "u" && o.Password == "secret+" }},
		"rediss+cluster://a":                            {"rediss+cluster://a:6379", nil},
	} {
		o, err := ParseURL(text)
		if err != nil || o.address() != want.address || want.check != nil && !want.check(o) {
			t.Errorf("%s: %s, %+v, %v", text, o.address(), o, err)
		}
	}
}

func TestParseURLRefuses(t *testing.T) {
	t.Parallel()
	for text, words := range map[string]string{
		"redis://":                           "host is missing",
		"redis://:secret@":                   "host",
		"redis://u:secret@h:x":               "invalid host or port",
		"redis://u:secret@h:99999":           "invalid host or port",
		"redis://u:secret@a,b":               "redlock://",
		"redis://u:secret@h/x":               "database must be a number",
		"redis://u:secret@h/-1":              "database must be a number",
		"redis://u:secret@h/99999999":        "database must be a number",
		"redis://h/secret":                   "database must be a number",
		"redis://h:1?replicas=secret":        "?replicas must be a number",
		"redis://u:secret@h?nope=1":          "unknown option ?nope",
		"redis://u:12?secret@h":              "%3F",
		"redis+sentinel://a:x,b/main":        "invalid host or port",
		"redis://u:secret@h?db=1&db=2":       "given once",
		"redis://u:secret@h?db=":             "given once",
		"redis://u:secret@h?ca=/x":           "need TLS",
		"rediss://u:secret@h?ca=/missing":    "?ca",
		"rediss://u:secret@h?cert=/missing":  "?cert and ?key together",
		"rediss://u:secret@h?cert=/x&key=/y": "?cert and ?key",
		"redis://u:secret@h#x":               "%23",
		"redis+unix://u:secret@h/x":          "redis+unix:///PATH/OF/SOCKET",
		"redis+unix://":                      "names no socket",
		"redis+sentinel://u:secret@h":        "does not name the master",
		"redis+sentinel://u:secret@h/main/x": "must be a number",
		"redis+cluster://u:secret@h/1":       "no database numbers",
		"redis+cluster://u:secret@h?db=1":    "no database numbers",
		"redis+other://u:secret@h":           "expected redis://",
	} {
		_, err := ParseURL(text)
		if err == nil {
			t.Errorf("%s is accepted", text)
			continue
		}
		fails(t, err, backend.ErrInvalid, words)
	}
}
