package virtualtime

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/boottime"
)

func TestLeasesFollowTheBubble(t *testing.T) {
	outside := boottime.Now()
	Test(t, func(t *testing.T) {
		start := boottime.Now()
		time.Sleep(24 * time.Hour)
		if got := boottime.Now().Sub(start); got != 24*time.Hour || !Active() {
			t.Errorf("a day took %v, and Active is %v", got, Active())
		}
	})
	if got := boottime.Now().Sub(outside); got < 0 || got > time.Hour || Active() {
		t.Errorf("outside of the bubble, %v have passed, and Active is %v", got, Active())
	}
}

func TestBinaryHasNoVirtualTime(t *testing.T) {
	packages, err := exec.Command("go", "list", "-deps", "github.com/dlock/dlock", "github.com/dlock/dlock/lock").Output()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(packages), "/virtualtime\n") {
		t.Error("dlock imports package virtualtime")
	}
}
