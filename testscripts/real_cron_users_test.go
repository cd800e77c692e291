//go:build full

package testscripts

import (
	"strings"
	"testing"
)

// Root has one check for its default locks, and one for Redis. www-data has jobs on Redis and on its own default locks.
func TestRootsCheckCoversOtherUsersUnderCron(t *testing.T) {
	t.Parallel()
	c := newCrons(t)
	crontab := strings.NewReplacer(
		"CHECK", "dlock inspect --check --lint", "RUN", "dlock run --cron '* * * * *' --max-late 50s", "REDIS", "-b "+c.words("backend")[0])
	c.write("check", crontab.Replace(`
* * * * * root CHECK --notify 'cat >>/mnt/local'; CHECK REDIS --notify 'cat >>/mnt/redis'
`))
	c.write("shop", crontab.Replace(`
* * * * * www-data RUN healthy -c 'echo ran >>/mnt/runs'
* * * * * www-data RUN dump -c 'date +%F'
* * * * * www-data RUN REDIS invoices -- true >>/root/invoices.log
`))
	c.start("web1", "users")
	inbox := func(name string) string { return strings.Join(c.words(name), " ") }
	c.await("the alarm", func() bool { return strings.Contains(inbox("redis"), "invoices: never started") && len(c.runs()) > 0 })

	local, redis := inbox("local"), inbox("redis")
	t.Logf("default locks: %s\nRedis: %s", local, redis)
	if strings.Count(local, "shop:3: error: cron cuts") != 1 || !strings.Contains(local, "(user www-data)") {
		t.Error("want one alarm for the broken line, with its user")
	}
	if !strings.Contains(redis, "as www-data") {
		t.Error("the hint for the job that never started doesn't name its user")
	}
	if strings.Contains(local+redis, "healthy") || strings.Contains(local, "invoices") {
		t.Error("a check reports a job on another lock service")
	}
}
