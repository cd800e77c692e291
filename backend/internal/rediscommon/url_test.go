package rediscommon_test

import (
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
)

// TestParameters only parses URLs.
func TestParameters(t *testing.T) {
	for kind, open := range opens {
		base := kind + "://a"
		if kind == "redlock" {
			base += ",b,c"
		}
		for tail, want := range map[string]string{
			"?replicas=0": "0", "/2?db=2": "2", "/0?db=1": "warning 1", "/3?protocol=3&socket_timeout=5&password=secret": "3",
			"?ssl=true&ssl_cert_reqs=CERT_NONE": "0", "?ssl_cert_reqs=required": "invalid", "?ssl=true&ssl_cert_reqs=non": "invalid",
			"?ssl=true&ssl_cert_reqs=required&skip_verify=true": "invalid", "?ssl=maybe": "invalid", "?ssl_cert_req=none": "invalid",
		} {
			got := ""
			b, err := open(base+tail, backend.Settings{Alert: func(string) { got += "warning " }})
			if err == nil {
				got += b.(backend.Locator).Locate("j")[1].Value
				b.Close()
			} else if errors.Is(err, backend.ErrInvalid) {
				got = "invalid"
			}
			if got != want {
				t.Errorf("%s: %q, %v; want %q", base+tail, got, err, want)
			}
		}
	}
}

func TestConnectTimeout(t *testing.T) {
	t.Parallel()
	for kind, open := range opens {
		hosts := map[string]string{"redlock": "a,b,c"}[kind]
		for value, want := range map[string]time.Duration{"20": 20 * time.Second, "0.5": 500 * time.Millisecond, "": 0, "soon": 0, "-1": 0, "1e99": 0} {
			b, err := open(kind+"://h"+hosts+"?connect_timeout="+value, backend.Settings{})
			if err != nil {
				t.Fatal(err)
			}
			if got := b.Limits().Connect; got != want {
				t.Errorf("%s with %q: %v, want %v", kind, value, got, want)
			}
			b.Close()
		}
	}
}
