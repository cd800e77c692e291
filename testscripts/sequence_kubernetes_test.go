//go:build kubernetes

package testscripts

import (
	"testing"

	"github.com/dlock/dlock/testkit/k8stest"
)

func TestKubernetesSequenceOfBuilds(t *testing.T) {
	t.Parallel()
	testBuilds(t, k8stest.Start(t).URL("builds"))
}
