package passwd

import "testing"

// Otherwise a job with its own PATH would look for the locks of an LDAP user in another home directory.
func TestGetentNeedsNoPath(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if got := Getent(t.Context(), 0); got.Name != "root" {
		t.Errorf("user 0: %+v, want root", got)
	}
}
