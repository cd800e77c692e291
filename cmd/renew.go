package cmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
)

// renewOptions are the options of dlock renew.
type renewOptions struct {
	tokenFlags
	ttl  duration
	json bool
}

const renewLong = `Extend a lock taken with dlock acquire, so that it expires one TTL from now.
Renewing never shortens the time that is left. Consul may keep a lock for twice
its TTL.

` + renewExitCodes

func newRenewCmd(a *app, runF func(*renewOptions) error) *cobra.Command {
	o := &renewOptions{}
	c := &cobra.Command{
		Use:     "renew [flags] NAME TOKEN",
		Short:   "Extend a lock taken with dlock acquire",
		Long:    renewLong,
		Example: `  dlock renew deploy "$token"`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := o.parse("renew", c.Flags(), args, a.settings); err != nil {
				return err
			}
			if runF != nil {
				return runF(o)
			}
			followJobToken(a.ui, o.token.value)
			return a.named(o.name, a.renew(o))
		},
		ValidArgsFunction: a.completeNames,
	}
	o.token.addFileFlag(c.Flags())
	addOutageFlag(c.Flags(), outageForTokens)
	c.Flags().Var(&o.ttl, "ttl", "change the TTL to `D` (default: keep it)")
	c.Flags().BoolVar(&o.json, "json", false, "print JSON: name and expires_in (seconds)")
	return c
}

func (a *app) renew(o *renewOptions) error {
	service, _, err := a.service()
	if err != nil {
		return err
	}
	defer service.Close()
	ttl, err := a.settings.changedTTL(o.ttl, 0, service.Limits())
	if err != nil {
		return err
	}
	renew := service.Renew
	if o.token.inner {
		renew = service.RenewInner
	}
	grant, err := renew(context.Background(), o.name, o.token.value, ttl)
	if errors.Is(err, backend.ErrRunning) {
		return usageError("a running process holds this lock and renews it automatically")
	}
	if err != nil {
		return a.tokenFailed(service, o.name, o.token.value, err)
	}
	if o.json {
		return text.WriteJSON(a.stdout, struct {
			Name      string  `json:"name"`
			ExpiresIn float64 `json:"expires_in"`
		}{secret.HideInName(o.name), grant.Lease.TTL.Seconds()}, false)
	}
	return nil
}
