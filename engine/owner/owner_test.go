package owner

import (
	"testing"

	"github.com/dlock/dlock/backend"
)

func TestJobURL(t *testing.T) {
	for _, c := range []struct {
		env  map[string]string
		want string
	}{
		{nil, ""},
		{map[string]string{"GITHUB_SERVER_URL": "https://gh", "GITHUB_REPOSITORY": "o/r", "GITHUB_RUN_ID": "5", "BUILD_URL": "x"}, "https://gh/o/r/actions/runs/5"},
		{map[string]string{"GITHUB_SERVER_URL": "https://gh", "GITHUB_REPOSITORY": "o/r"}, ""},
		{map[string]string{"CI_JOB_URL": "https://gitlab/job", "BUILD_URL": "x"}, "https://gitlab/job"},
		{map[string]string{"BUILD_URL": "https://me:s3cret@jenkins/1?token=s3cret#s3cret"}, "https://jenkins/1"},
		{map[string]string{"BUILD_URL": "https://jenkins/1"}, "https://jenkins/1"},
	} {
		if got := jobURL(func(name string) string { return c.env[name] }); got != c.want {
			t.Errorf("%v: %q, want %q", c.env, got, c.want)
		}
	}
}

// A sandbox may keep a holder from reading its own start.
func TestHolderWithoutAStartHasNotEnded(t *testing.T) {
	self := Self(backend.Run, nil, "")
	self.Start = 0
	if StateOf(self) == Ended {
		t.Errorf("%+v counts as ended", self)
	}
}
