package cmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/internal/atomicfile"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/locks"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/runner"
)

// errNoToken shows none of the text, since a wrong file may contain secrets.
var errNoToken = errors.New("must contain only the token that dlock acquire has printed")

// tokenInFile returns the token in the text of a token file, or "" if there is no text. It accepts a line of an environment
// file, and the output of dlock acquire --json for the lock name. With short, the first characters are enough.
func tokenInFile(content, name string, short bool) (string, error) {
	token, err := valueInFile(content, "DLOCK_TOKEN")
	if strings.HasPrefix(strings.TrimSpace(content), "{") {
		var printed struct{ Name, Token string }
		if err = json.Unmarshal([]byte(content), &printed); err != nil || printed.Token == "" {
			return "", errNoToken
		}
		if printed.Name != "" && printed.Name != name {
			return "", fmt.Errorf("has the token of another lock, %.200q", printed.Name)
		}
		token = printed.Token
	}
	whole := strings.ToLower(token)
	if filler := uuid.Nil.String(); short && len(whole) < len(filler) {
		whole += filler[len(whole):]
	}
	if id, _ := uuid.Parse(whole); err != nil || token != "" && id.String() != whole {
		return "", errNoToken
	}
	return strings.ToLower(token), nil
}

// readTokenFile returns the token in a file. The error wraps fs.ErrNotExist for a missing file.
func readTokenFile(path, name string, short bool) (string, error) {
	data, err := limited.ReadText(path, limited.SmallFile)
	if err != nil {
		return "", err
	}
	token, err := tokenInFile(string(data), name, short)
	if err != nil {
		return "", fmt.Errorf("%s %w", path, err)
	}
	return token, nil
}

// readOldToken checks that dlock acquire can replace its token file without a loss, and reads the token in it.
func (o *acquireOptions) readOldToken() (err error) {
	if err = atomicfile.Check(o.token.file); err == nil {
		o.token.value, err = readTokenFile(o.token.file, o.name, false)
	}
	if err != nil && (!errors.Is(err, fs.ErrNotExist) || atomicfile.Check(o.token.file) != nil) {
		return usageError("--token-file: %v", err)
	}
	return nil
}

// renewOld renews the lock of the old token, and reports false if that token no longer holds it.
func (a *app) renewOld(service *locks.Service, o *acquireOptions, signals *runner.Signals) (renewed bool, err error) {
	wait := time.Duration(o.wait)
	if !o.waitSet && !o.noWait {
		wait = locks.RequestLimit
	}
	var grant backend.Grant
	err = interrupt.Run(signals, func(ctx context.Context) (err error) {
		grant, err = service.Resume(ctx, o.name, o.token.value, o.mode(), time.Duration(o.ttl), wait)
		return err
	})
	switch {
	case errors.Is(err, backend.ErrLost):
		return false, nil
	case err != nil:
		return false, err
	}
	a.ui.detail(o.name, "the token in %s still holds the lock, which was renewed", o.token.file)
	return true, a.announceGrant(o, grant)
}

// checkOldToken refuses to let dlock acquire --pid overwrite the only copy of a token that still holds a detached lock.
func (a *app) checkOldToken(o *acquireOptions) error {
	if o.token.value == "" {
		return nil
	}
	service, err := a.service()
	if err != nil {
		return err
	}
	defer service.Close()
	holders, _ := service.Holders(context.Background(), o.name) // the wait for the lock reports an outage
	for _, h := range holders {
		if h.Token == o.token.value && h.Owner.Kind == backend.Detached {
			return &exitError{
				code: exitUsage, msg: "--token-file: its token still holds the lock, which --pid cannot take over",
				hint: "leave out --pid, or first: " + a.settings.next("release --token-file "+text.ShellQuote(o.token.file), o.name),
			}
		}
	}
	return nil
}
