package file

import "testing"

func TestPrivateTmpOfAService(t *testing.T) {
	for _, c := range []struct {
		name            string
		mount           mount
		dynamic, wanted bool
	}{
		{"PrivateTmp=yes", mount{"/var/tmp/systemd-private-1-job/tmp", "/var/tmp", "ext4"}, false, true},
		{"PrivateTmp=disconnected", mount{"/var-tmp", "/var/tmp", "tmpfs"}, false, true},
		{"DynamicUser", mount{"/var-tmp", "/var/tmp", "tmpfs"}, true, true},
		{"DynamicUser with TemporaryFileSystem", mount{"/", "/var/tmp", "tmpfs"}, true, true},
		{"DynamicUser with a directory in /run", mount{"/locks", "/run/locks", "tmpfs"}, true, false},
		{"a container or host with /var/tmp in memory", mount{"/", "/var/tmp", "tmpfs"}, false, false},
		{"a subvolume", mount{"/var-tmp", "/var/tmp", "btrfs"}, false, false},
	} {
		if got := c.mount.isPrivateTmp(c.dynamic); got != c.wanted {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}
