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

func TestParseVersion(t *testing.T) {
	for text, want := range map[string]string{
		"etcd Version: 3.3.25": "3.3.25",
		"Redis server v=6.0.16 sha=00000000:0 malloc=jemalloc-5.2.1": "6.0.16",
		"/opt/db-1.2/mariadbd  Ver 10.11.14-MariaDB-0+deb12u2":       "10.11.14",
		"postgres (PostgreSQL) 15.14 (Debian 15.14-0+deb12u1)":       "15.14",
		"3.4.13.jar":                "3.4.13",
		"cannot open libssl.so.1.1": "",
	} {
		if got := parseVersion(text).String(); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
