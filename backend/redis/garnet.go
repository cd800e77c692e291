package redis

import (
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
)

// Garnet speaks Redis's protocol, but its scripts are atomic only with --lua-transaction-mode, which is off by default.
const (
	garnetField = "garnet_version" // in the answers to HELLO and INFO
	garnetRisk  = "this is Garnet, whose scripts aren't atomic by default, so two jobs could get the same lock"
)

// errGarnet is not a redis.Error, so go-redis reports it instead of continuing.
var errGarnet = errors.New(garnetRisk + ": use Redis or Valkey")

// refuseGarnet ends a connection to Garnet at its HELLO, before any write.
func refuseGarnet(cmd redis.Cmder, err error) error {
	if hello, ok := helloAnswer(cmd, err); ok && hello[garnetField] != nil {
		cmd.SetErr(errGarnet)
		return errGarnet
	}
	return err
}

// garnetWarning warns of a Garnet that hasn't been refused, as with Redlock.
func (b *Backend) garnetWarning(name, info string) []backend.Check {
	if !b.role.garnet.Load() && field(info, garnetField) == "" {
		return nil
	}
	return []backend.Check{backend.Problem("scripts", backend.Warn, "make sure that it runs with --lua-transaction-mode", "%s%s", name, garnetRisk)}
}
