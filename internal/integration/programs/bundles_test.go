package programs

import "testing"

func TestIsRecentMySQL(t *testing.T) {
	for version, want := range map[string]bool{
		"mysqld  Ver 8.0.33 for Linux on x86_64":                      true,
		"mysqld  Ver 26.7.0 for Linux on x86_64":                      true,
		"mysqld  Ver 5.7.44 for Linux on x86_64":                      false,
		"mysqld  Ver 10.11.14-MariaDB-0+deb12u2 for debian-linux-gnu": false,
	} {
		if got := isRecentMySQL(version); got != want {
			t.Errorf("%s: %v", version, got)
		}
	}
}
