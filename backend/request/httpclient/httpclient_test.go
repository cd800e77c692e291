package httpclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/limited"
)

func serve(t *testing.T, h http.HandlerFunc) (string, *http.Client) {
	s, c := httptest.NewServer(h), New(NewTransport(Options{}))
	t.Cleanup(s.Close)
	return s.URL, c
}

func put(ctx context.Context, c *http.Client, address string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, address, strings.NewReader("text"))
	if err != nil {
		return 0, "", err
	}
	resp, err := c.Do(req)
	if err != nil {
		return 0, "", err
	}
	answer, err := ReadBody(resp, 100)
	return resp.StatusCode, string(answer), err
}

func TestRedirectIsNoSuccess(t *testing.T) {
	address, c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if status, err := strconv.Atoi(r.URL.Path[1:]); err == nil {
			http.Redirect(w, r, "/target", status)
		}
	})
	for _, want := range []int{301, 302, 303, 307, 308} {
		status, _, err := put(t.Context(), c, fmt.Sprint(address, "/", want))
		if status != want || err != nil || backend.Retryable(StatusError("a", status, io.EOF)) {
			t.Errorf("%d: status %d, %v", want, status, err)
		}
	}
}

func TestClosedConnection(t *testing.T) {
	var used sync.Map
	address, c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if _, again := used.Swap(r.RemoteAddr, true); again {
			panic(http.ErrAbortHandler)
		}
		io.Copy(w, r.Body)
	})
	for range 3 {
		if _, body, err := put(Repeatable(t.Context()), c, address); body != "text" || err != nil {
			t.Fatalf("a request that may be repeated: %q, %v", body, err)
		}
	}
	if _, _, err := put(t.Context(), c, address); !Closed(err) || NetworkError("a", err).Unchanged {
		t.Errorf("another request: %v, want an unknown outcome", err)
	}
}

func TestEndlessAnswer(t *testing.T) {
	address, c := serve(t, func(w http.ResponseWriter, _ *http.Request) { io.Copy(w, rand.NewChaCha8([32]byte{})) })
	if _, _, err := put(t.Context(), c, address); !errors.Is(err, limited.ErrTooLarge) || !NetworkError("a", err).Final {
		t.Errorf("%v, want a final %v", err, limited.ErrTooLarge)
	}
}

// throttling answers each request with this Retry-After.
type throttling string

func (after throttling) RoundTrip(*http.Request) (*http.Response, error) {
	h := http.Header{"Retry-After": {string(after)}, "Date": {"Mon, 01 Jan 1990 00:00:00 GMT"}}
	return &http.Response{StatusCode: http.StatusTooManyRequests, Header: h, Body: http.NoBody}, nil
}

func TestRetryAfter(t *testing.T) {
	for _, tt := range []struct {
		header      throttling
		limit, want time.Duration
	}{
		{"2", time.Hour, 2 * time.Second},
		{"Mon, 01 Jan 1990 00:00:03 GMT", time.Hour, 3 * time.Second},
		{"86400", time.Hour, longestRetryAfter},
		{"4", 3 * time.Second, 2 * time.Second},
		{"soon", time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tt.limit)
			defer cancel()
			c, began := New(tt.header), time.Now()
			for _, host := range []string{"a", "b", "a"} {
				put(ctx, c, "http://"+host)
			}
			if got := time.Since(began); got != tt.want {
				t.Errorf("%+v: paused for %v", tt, got)
			}
		})
	}
}

func TestSlowCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 4 * time.Second
		var fetches atomic.Int32
		c := Credentials[int32]{Pending: "pending", Fetch: func(context.Context) (n int32, end time.Time, err error) {
			time.Sleep(takes)
			if n = fetches.Add(1); n == 5 {
				err = io.EOF
			}
			return n, time.Now().Add(time.Hour), err
		}}
		get := func(when string, want int32, after time.Duration) {
			t.Helper()
			began := time.Now()
			if got, err := c.Get(t.Context()); got != want || err != nil || time.Since(began) != after {
				t.Errorf("%s: %d, %v after %v; want %d after %v", when, got, err, time.Since(began), want, after)
			}
		}
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Get(brief); !backend.Retryable(err) {
			t.Errorf("a short request: %v", err)
		}
		var told []error
		if err := c.Prepare(brief, func(err error) { told = append(told, err) }); err != nil || fmt.Sprint(told) != "[pending <nil>]" {
			t.Errorf("prepare: %v, told %v", err, told)
		}
		get("prepared", 1, 0)
		time.Sleep(56 * time.Minute)
		get("shortly before their end", 1, 0)
		time.Sleep(time.Minute)
		get("a little later", 2, 0)
		time.Sleep(time.Hour)
		get("after their end", 3, takes)
		c.Refused()
		get("refused", 4, takes)
		c.Refused()
		get("without new ones", 4, takes)
	})
}
