package cronline

import "testing"

// Never /, where a relative path could do harm.
func TestLineOfAnAccountWithoutAHome(t *testing.T) {
	home := t.TempDir()
	for dir, want := range map[string]string{home: home, home + "/nonexistent": homelessDir, "": homelessDir} {
		if got := (Line{Variables: map[string]string{"HOME": dir}}).Start().Dir; got != want {
			t.Errorf("HOME=%s: the line starts in %s", dir, got)
		}
	}
}
