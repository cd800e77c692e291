//go:build kubernetes

package k8stest

import (
	"os/exec"
	"testing"
)

// TestProgram builds the elector, so that later tests find client-go in Go's cache.
func TestProgram(t *testing.T) {
	if _, err := exec.LookPath(Elector(t)); err != nil {
		t.Error(err)
	}
}
