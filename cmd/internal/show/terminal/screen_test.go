package terminal

import "testing"

func TestShortenAndClip(t *testing.T) {
	for _, c := range []struct {
		text           string
		columns        int
		short, clipped string
	}{
		{"abc", 3, "abc", "abc"},
		{"abcd", 3, "ab…", "abc"},
		{"日本語", 6, "日本語", "日本語"},
		{"日本語", 5, "日本…", "日本"},
		{"日本語", 4, "日…", "日本"},
		{"e\u0301a\u0301", 2, "e\u0301a\u0301", "e\u0301a\u0301"},
		{"abc", 1, "…", "a"},
	} {
		if got := shorten(c.text, c.columns); got != c.short || Width(got) > c.columns {
			t.Errorf("%q in %d columns: %q, want %q", c.text, c.columns, got, c.short)
		}
		if got := Clip(c.text, c.columns); got != c.clipped {
			t.Errorf("%q clipped to %d: %q, want %q", c.text, c.columns, got, c.clipped)
		}
	}
	if got := Clip("\x1b[31mabcd\x1b[0m", 2); got != "\x1b[31mab\x1b[0m" {
		t.Errorf("clipped to %q: the style must end", got)
	}
}
