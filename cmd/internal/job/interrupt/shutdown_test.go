package interrupt

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeToFinishAfterASignal(t *testing.T) {
	const s, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		signals []time.Duration // the job ends after a minute
		want    time.Duration   // from then on
	}{
		"no signal":              {nil, never + lastTry},
		"during the job":         {[]time.Duration{s, 30 * s}, 10 * s},
		"after the job":          {[]time.Duration{90 * s}, 40 * s},
		"twice, as timeout does": {[]time.Duration{60*s - s/10, 60*s + s/10}, 10 * s},
		"Ctrl-C again":           {[]time.Duration{s, 63 * s}, 3*s + lastTry},
	} {
		synctest.Test(t, func(t *testing.T) {
			shutdown := make(Shutdown, 1)
			for _, at := range c.signals {
				time.AfterFunc(at, func() { shutdown.Note(syscall.SIGTERM) })
			}
			time.Sleep(time.Minute)
			ended := time.Now()
			ctx, cancel := shutdown.Context()
			time.AfterFunc(never, cancel)
			<-ctx.Done()
			if got := time.Since(ended) + lastTry; got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
		})
	}
}
