//go:build testall

package testscripts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

const redisPage = "../docs/backends/redis.md"

// configuredRedis is a server whose administrator edits its config file.
type configuredRedis struct {
	*redistest.Server
	t      *testing.T
	config string
}

func startConfiguredRedis(t *testing.T, settings string) configuredRedis {
	s := configuredRedis{t: t, config: filepath.Join(t.TempDir(), "redis.conf")}
	s.configure(settings)
	s.Server = redistest.Start(t, s.config)
	return s
}

func (s configuredRedis) configure(settings string) {
	if err := os.WriteFile(s.config, []byte(settings+"\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s configuredRedis) logIn(user, password string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), Username: user, Password: password, ReadTimeout: patience})
	s.t.Cleanup(func() { c.Close() })
	backendtest.Eventually(s.t, user+" can log in", func() bool { return c.DBSize(s.t.Context()).Err() == nil })
	return c
}

func TestRedisPersistenceAdviceKeepsData(t *testing.T) {
	t.Parallel()
	together(t, map[string]string{"open": "", "disabled default user": "user default off\n"}, func(t *testing.T, defaultUser string) {
		const orders = 200
		dir := t.TempDir()
		server := startConfiguredRedis(t, defaultUser+"user app on >pw ~* &* +@all")
		app, url := server.logIn("app", "pw"), "redis://app:pw@"+server.Addr()+"/5"
		for i := range orders {
			redistest.Do(t, app, "SET", fmt.Sprint("order:", i), i)
		}
		redistest.Do(t, app, "SAVE")
		// Writing the data now takes two seconds, so advice that doesn't wait for it loses them.
		redistest.Do(t, app, "CONFIG", "SET", "rdb-key-save-delay", 10_000)
		if hint := doctorsHint(t, url, "persistence"); !strings.HasSuffix(hint, "docs/backends/redis.md#server-settings") {
			t.Errorf("doctor advises: %s", hint)
		}

		server.followPersistenceAdvice(app, printed(t, redisPage, `(?s)## Server settings\n(.*?)\n## `))
		redistest.Do(t, app, "EVAL", "redis.call('set', 'new order', 1); return redis.call('set', 'payment', 1)", 0)
		paste(t, dir, dir, "dlock acquire --ttl 1h -b "+url+" nightly >token")
		server.Restart()

		if n, err := server.logIn("app", "pw").DBSize(t.Context()).Result(); n != orders+2 {
			t.Errorf("%d of the application's %d keys are left (%v)", n, orders+2, err)
		}
		paste(t, dir, dir, "dlock release -b "+url+` nightly "$(cat token)"`)
		if hint := doctorsHint(t, url, "persistence"); hint != "" {
			t.Errorf("doctor still advises: %s", hint)
		}
		if defaultUser != "" {
			wantExit(t, shell(dir, dir, "dlock inspect -b redis://"+server.Addr()), 77)
		}
	})
}

// followPersistenceAdvice takes the steps in their printed order. Like a hurried reader, it edits the file and is done
// as soon as it sees the bare setting.
func (s configuredRedis) followPersistenceAdvice(admin *redis.Client, advice string) {
	t := s.t
	var awaited []string
	for _, step := range submatches(advice, "`(user default [^`]*|"+`CONFIG SET \w+ \w+|aof_\w+:\w+|appendonly yes)`) {
		switch words := strings.Fields(step); words[0] {
		case "user":
			s.configure(strings.Replace(read(t, s.config), "user default off", step, 1))
		case "CONFIG":
			redistest.Do(t, admin, "CONFIG", "SET", words[2], words[3])
		case "appendonly":
			s.configure(read(t, s.config) + step)
			return
		default:
			awaited = append(awaited, step)
			backendtest.Eventually(t, "INFO shows "+step, func() bool {
				info := admin.Info(t.Context(), "persistence").Val()
				return !slices.ContainsFunc(awaited, func(field string) bool { return !strings.Contains(info, field) })
			})
		}
	}
	t.Fatalf("the setting never becomes permanent:\n%s", advice)
}

func TestRedisUserLeavesRequirepassWorking(t *testing.T) {
	t.Parallel()
	server, dir := startConfiguredRedis(t, "requirepass old"), t.TempDir()
	rule, url := blockBelow(t, redisPage, "Permissions"), "redis://dlock:PASSWORD@"+server.Addr()+"/5"
	paste(t, dir, dir, fmt.Sprintf("redis-cli -p %d -a old <<'RULE'\n%sRULE", server.Port, rule))
	useEveryPermission(t, url)

	keyword := printed(t, redisPage, "with `(\\w+)` instead of `ACL SETUSER`")
	server.configure("requirepass new\n" + strings.Replace(rule, "ACL SETUSER", keyword, 1))
	server.Restart()
	server.logIn("default", "new")
	useEveryPermission(t, url)
}

func TestRedis60UserCanWaitAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	saved := strings.Replace(strings.TrimSpace(blockBelow(t, redisPage, "Redis 6.0")), "ACL SETUSER", "user", 1)
	server := startConfiguredRedis(t, "acl-pubsub-default resetchannels\n"+saved+" "+printed(t, redisPage, "Redis 7 gives no channels .* Add `(.*?)`"))
	doctor(t, "redis://dlock:PASSWORD@"+server.Addr()+"/5", "ok hand-over", 0)
}
