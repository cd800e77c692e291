package redis

import (
	"context"
	"embed"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
)

//go:embed lua/*.lua
var luaFiles embed.FS

// script is one atomic operation.
type script struct {
	text string
	hash string
}

// editScript lets a test change the text of the scripts.
var editScript func(string) string

// newScript joins files of the directory lua, whose names are separated by blanks.
func newScript(files string) func() script {
	return sync.OnceValue(func() script {
		text := rediscommon.Lua(luaFiles, strings.Fields(files)...)
		if editScript != nil {
			text = editScript(text)
		}
		return script{text: text, hash: rediscommon.Register(text)}
	})
}

var (
	takeScript, releaseScript, renewScript, withdrawScript, detachScript  func() script
	attachScript, revokeScript, inspectScript, forgetScript, periodScript func() script
)

func init() { loadScripts() }

func loadScripts() {
	const common = " state runs format1 rules queue "
	takeScript = newScript("take" + common + "vanished take_busy")
	releaseScript = newScript("release" + common + "release_busy")
	renewScript = newScript(common + "renew")
	withdrawScript = newScript(common + "withdraw")
	detachScript = newScript(common + "detach")
	attachScript = newScript(common + "attach")
	revokeScript = newScript(common + "revoke")
	inspectScript = newScript(common + "inspect")
	forgetScript = newScript(common + "forget")
	periodScript = newScript("state period")
}

// run runs a script once. If its answer may not count, it returns the answer with an error.
func (b *Backend) run(ctx context.Context, s func() script, k lockKeys, args ...any) (reply, error) {
	return b.confirmed(ctx, func() (reply, error) { return b.eval(ctx, s, k, args...) })
}

// eval is run without asking the sentinels.
func (b *Backend) eval(ctx context.Context, s func() script, k lockKeys, args ...any) (reply, error) {
	args = b.firstArgs(args)
	v, err := call(ctx, b, func(ctx context.Context, client redis.UniversalClient) (any, error) {
		v, err := client.EvalSha(ctx, s().hash, k, args...).Result()
		if isUnknownScript(err) {
			v, err = client.Eval(ctx, s().text, k, args...).Result()
		}
		return v, b.withCommand(ctx, s(), k, err)
	})
	if err != nil {
		return nil, err
	}
	return parse(v)
}

func isUnknownScript(err error) bool { return err != nil && redis.HasErrorPrefix(err, "NOSCRIPT") }

// withCommand replaces an error that only says that the user lacks some command of a script by one that names the
// command. This is necessary if the rights changed after the first script.
func (b *Backend) withCommand(ctx context.Context, s script, k lockKeys, err error) error {
	err = rediscommon.NameCommand(s.hash, err)
	if err == nil || !fromScript(rediscommon.OwnWords(err)) || !errors.Is(b.translate(err), backend.ErrDenied) {
		return err
	}
	if named := b.client().Eval(ctx, attachScript().text, k, "", "!").Err(); redis.HasErrorPrefix(named, "NOPERM") {
		return named
	}
	return err
}

// firstArgs adds the argument with which a script first checks that the user may run all its commands. One check is
// enough for each client.
func (b *Backend) firstArgs(args []any) []any {
	if b.served.Load() {
		return args
	}
	return append(slices.Clip(args), "!")
}

// answer is the answer to one of several requests.
type answer struct {
	reply reply
	err   error
}

// runEach runs a script that changes nothing for each of the locks, in one round trip. It returns an error if
// the server does not work. Other errors belong to one lock, and are in its answer.
func (b *Backend) runEach(ctx context.Context, s func() script, locks []lockKeys) ([]answer, error) {
	cmds, err := call(ctx, b, func(ctx context.Context, client redis.UniversalClient) ([]*redis.Cmd, error) {
		return evalEach(ctx, client, s(), locks)
	})
	if err != nil {
		return nil, err
	}
	answers := make([]answer, len(cmds))
	for i, c := range cmds {
		a := &answers[i]
		if err := rediscommon.NameCommand(s().hash, c.Err()); err == nil {
			a.reply, a.err = parse(c.Val())
		} else if a.err = b.translate(err); backend.Retryable(a.err) && !strings.Contains(rediscommon.OwnWords(err), "user_script") {
			return nil, a.err
		}
	}
	return answers, nil
}

// evalEach sends the text of the script only once to each server that does not know it.
func evalEach(ctx context.Context, client redis.Cmdable, s script, locks []lockKeys) ([]*redis.Cmd, error) {
	cmds := make([]*redis.Cmd, len(locks))
	for {
		p := client.Pipeline()
		for i, c := range cmds {
			switch {
			case c != nil && !isUnknownScript(c.Err()):
			case c != nil && p.Len() == 0:
				cmds[i] = p.Eval(ctx, s.text, locks[i])
			default:
				cmds[i] = p.EvalSha(ctx, s.hash, locks[i])
			}
		}
		if p.Len() == 0 {
			return cmds, nil
		}
		if err := exec(ctx, p); err != nil {
			return nil, err
		}
	}
}

// exec sends commands. Each command has its own error. exec returns an error only if the commands
// were not sent, since the client library reports a refused connection for no single command.
func exec(ctx context.Context, p redis.Pipeliner) error {
	cmds, err := p.Exec(ctx)
	if slices.ContainsFunc(cmds, func(c redis.Cmder) bool { return c.Err() != nil }) {
		return nil
	}
	return err
}
