//go:build testall

package consul

const (
	MaxOps     = mostOps
	MaxRemoved = mostRemoved
)
