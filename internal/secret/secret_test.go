package secret

import (
	"fmt"
	"testing"

	"github.com/dlock/dlock/internal/text"
)

func TestHide(t *testing.T) {
	for _, url := range []string{
		"redis://:hunter2@db",
		"redis://me:hun/ter@2@db",
		`redis://:it's "hunter2" \ ü@db`,
		"redis://db?outage=2m&Password=hunter2",
	} {
		for message, want := range map[string]string{
			url + ": not found":             "redis://…: not found",
			fmt.Sprintf("unknown %q.", url): `unknown "redis://…".`,
			text.ShellQuote(url + " x"):     "'redis://… x'",
		} {
			if got := Hide(message, "run", "--url="+url); got != want {
				t.Errorf("Hide(%q) = %q, want %q", message, got, want)
			}
		}
	}
}

func TestHideURLThatContinuesAnother(t *testing.T) {
	const short, long = "etcd://db?password=hunter", "etcd://db?password=hunter2"
	if got := Hide(long, short, long); got != "etcd://…" {
		t.Errorf("got %q", got)
	}
}

func TestHideKeepsWordsWithoutSecret(t *testing.T) {
	for _, word := range []string{"nightly", "me:job@web1", "s3://bucket/report?v=1", "ssh://me@web1:22", "redis://db:6379?password_file=/etc/p"} {
		if got := Hide(word, word); got != word {
			t.Errorf("Hide(%q) = %q", word, got)
		}
	}
}
