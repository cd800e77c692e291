package testscripts

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// TestNotifyRecipes runs each line of the manual with --notify while its receiver refuses, and then twice while it accepts.
func TestNotifyRecipes(t *testing.T) {
	lines := regexp.MustCompile(`(?m)^\*/5 \* \* \* \* +(.* --notify .*)$`).FindAllStringSubmatch(read(t, "../docs/monitoring.md"), -1)
	if len(lines) < 4 {
		t.Fatalf("only %d recipes", len(lines))
	}
	for i, line := range lines {
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			t.Parallel()
			dir, r := t.TempDir(), startReceivers(t)
			recipe := withServices(t, dir, r.urls.Replace(line[1]))
			paste(t, dir, dir, `for name in nightly '<!here> "\'; do ! dlock run --once-per 1d "$name" false; done`)
			r.refuses.Store(true)
			paste(t, dir, dir, "if "+recipe+"; then exit 1; fi")
			r.refuses.Store(false)
			paste(t, dir, dir, recipe+"\n"+recipe)
			messages := r.received()
			if len(messages) != 1 || !strings.HasPrefix(messages[0], "dlock: ") || !strings.Contains(messages[0], "\nnightly: failed") {
				t.Fatalf("%s has sent %q", line[1], messages)
			}
			if strings.Contains(recipe, "json") && !strings.Contains(messages[0], `&lt;!here> "\: failed`) {
				t.Errorf("the name is not escaped: %s", messages[0])
			}
			if want := 2 * strings.Count(line[1], "ping.example"); int(r.pings.Load()) != want {
				t.Errorf("%d pings, want %d", r.pings.Load(), want)
			}
		})
	}
}

// receiverURL matches the receivers that the manual names.
var receiverURL = regexp.MustCompile(`://(ntfy|hooks|ping|mail)\.example`)

// receivers are local servers in their place.
type receivers struct {
	urls    *strings.Replacer
	refuses atomic.Bool // all but pings
	pings   atomic.Int32

	mu       sync.Mutex
	messages []string
}

// startReceivers fails the test at its end if nothing has arrived.
func startReceivers(t *testing.T) *receivers {
	r := &receivers{}
	web := httptest.NewServer(r)
	smtp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for conn, err := smtp.Accept(); err == nil; conn, err = smtp.Accept() {
			r.serveSMTP(textproto.NewConn(conn))
		}
	}()
	r.urls = strings.NewReplacer("https://ntfy.example", web.URL, "https://hooks.example", web.URL, "https://ping.example", web.URL,
		"smtp://mail.example", "smtp://"+smtp.Addr().String())
	t.Cleanup(func() {
		web.Close()
		smtp.Close()
		if len(r.received()) == 0 && r.pings.Load() == 0 && !t.Skipped() {
			t.Error("no receiver got anything")
		}
	})
	return r
}

func (r *receivers) accept(message string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if message == "" || r.refuses.Load() {
		return false
	}
	r.messages = append(r.messages, message)
	return true
}

func (r *receivers) received() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.messages
}

func (r *receivers) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Method == http.MethodGet {
		r.pings.Add(1)
		return
	}
	body, err := io.ReadAll(req.Body)
	message := struct{ Text string }{string(body)}
	if req.Header.Get("Content-Type") == "application/json" {
		err = json.Unmarshal(body, &message)
	}
	if err != nil || !r.accept(message.Text) {
		w.WriteHeader(http.StatusForbidden)
	}
}

func (r *receivers) serveSMTP(conn *textproto.Conn) {
	defer conn.Close()
	for answer := "220 ready"; conn.PrintfLine("%s", answer) == nil; {
		command, err := conn.ReadLine()
		if err != nil {
			return
		}
		answer = "250 ok"
		if command == "DATA" && !r.accept(readMail(conn)) {
			answer = "554 refused"
		}
	}
}

// readMail returns the subject and the body, or "".
func readMail(conn *textproto.Conn) string {
	_ = conn.PrintfLine("354 go on")
	m, err := mail.ReadMessage(conn.DotReader())
	if err != nil {
		return ""
	}
	body, _ := io.ReadAll(m.Body)
	return m.Header.Get("Subject") + "\n" + string(body)
}
