//go:build linux

package testscripts

import "testing"

func zkURL(addr string) string { return "zk://" + addr + "/x" }

func TestZooKeeperSignalsWhileConnecting(t *testing.T) {
	t.Parallel()
	signalsWhileConnecting(t, zkURL)
}
