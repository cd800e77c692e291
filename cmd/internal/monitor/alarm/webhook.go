package alarm

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/dlock/dlock/backend/request/dial"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/internal/envfile"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/text"
)

// Webhook is the URL of --notify. All of it but the host is a secret.
type Webhook struct {
	Format Format
	Limit  time.Duration
	url    *url.URL
}

// ParseWebhook reads the value of --notify. It returns nil for a shell command.
func ParseWebhook(value string) (*Webhook, error) {
	value = strings.TrimSpace(value)
	if !regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.-]*://`).MatchString(value) {
		return nil, nil
	}
	u, err := url.Parse(value)
	if err != nil || u.Hostname() == "" || strings.ContainsFunc(value, unicode.IsSpace) || hasUnescapedPassword(u, value) {
		return nil, errors.New("the URL is not valid. It needs a host, and spaces, # and the special characters of a password must be percent-encoded")
	}
	w := &Webhook{Limit: DeliveryLimit, url: u}
	if scheme, ok := strings.CutPrefix(u.Scheme, "slack+"); ok {
		w.Format, u.Scheme = Slack, scheme
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the URL must begin with https://, http://, slack+https:// or slack+http://")
	}
	return w, nil
}

// ReadWebhook reads the file of --notify-file, and also returns its URL. It refuses a command, since anyone who may write the file
// could then act as the check's user. No error shows the file's path or text.
func ReadWebhook(path string) (string, *Webhook, error) {
	content, err := limited.ReadText(path, limited.SmallFile)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	if err != nil {
		return "", nil, err
	}
	value, err := envfile.Value(string(content), "")
	if err != nil {
		return "", nil, err
	}
	w, err := ParseWebhook(value)
	switch {
	case err != nil:
		return "", nil, err
	case value == "":
		return "", nil, errors.New("the file has no URL")
	case w == nil:
		return "", nil, errors.New("the file has no URL that begins with https://, http://, slack+https:// or slack+http://")
	case strings.ContainsFunc(value, func(r rune) bool { return unicode.Is(unicode.Cf, r) }):
		return "", nil, errors.New("the URL has an invisible character, such as a zero-width space; type it again")
	case strings.Contains(value, `\%`):
		return "", nil, errors.New(`the URL has \%, which only a crontab needs; write % instead`)
	case hasStrayText(value):
		return "", nil, errors.New("the URL has a stray quote, backslash or angle bracket; remove it, or percent-encode it if it belongs there")
	}
	return value, w, nil
}

// hasStrayText finds what is often pasted along with a URL. It leaves the query alone, since a working one may have any character.
func hasStrayText(raw string) bool {
	beforeQuery, _, _ := strings.Cut(raw, "?")
	return regexp.MustCompile(`["\x60\p{Pi}\p{Pf}<>\\]|'[,;]?$`).MatchString(beforeQuery) // only the end of a path makes ' suspect
}

// hasUnescapedPassword reports whether "#", "/" or "?" seems to have cut a password, whose start would then count as the port.
func hasUnescapedPassword(u *url.URL, raw string) bool {
	beforeValues, _, _ := strings.Cut(raw, "=") // a parameter may be a mail address
	return strings.Contains(raw, "#") || (u.User == nil && strings.Contains(u.Host, ":") && strings.Contains(beforeValues, "@"))
}

// Hide shortens the URL to its host in a text, such as the output of a job that posts to the same URL.
func (w *Webhook) Hide(s string) string {
	if w.url.User != nil {
		s = strings.ReplaceAll(s, "://"+w.url.User.String()+"@"+w.url.Host, "://"+w.url.Host)
	}
	for _, rest := range []string{w.url.RequestURI(), w.url.EscapedPath()} {
		if len(rest) > len("/") {
			s = strings.ReplaceAll(s, w.url.Host+rest, w.url.Host+"/…")
		}
	}
	return s
}

// Deliver posts the message. An error has none of the receiver's words, since they may repeat the URL.
func (w *Webhook) Deliver(ctx context.Context, message string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, w.Limit, w.failure("did not respond within %s", text.Exact(w.Limit)))
	defer cancel()
	body, contentType := []byte(message), "text/plain; charset=utf-8"
	if w.Format == Slack {
		body, _ = json.Marshal(map[string]string{"text": Slack.encode(message)}) // strings cannot fail
		contentType = "application/json"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url.String(), bytes.NewReader(body))
	if err != nil {
		return w.failure("has an invalid URL")
	}
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("User-Agent", "dlock")
	if user := w.url.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	transport := httpclient.NewTransport(httpclient.Options{Dial: dial.Dialer{}.DialUnlogged})
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req) // unlike a client, it ignores redirects
	if err != nil {
		return w.unanswered(ctx, err)
	}
	defer resp.Body.Close()
	switch code := resp.StatusCode; code / 100 {
	case 2:
		return nil
	case 3:
		return w.failure("responded with a redirect (%d), which dlock does not follow", code)
	default:
		rejection := w.failure("responded with %d %s", code, http.StatusText(code))
		rejection.code = code
		return rejection
	}
}

// webhookError is a failed delivery.
type webhookError struct {
	msg       string
	anonymous string // the cause without the receiver's host
	code      int    // the status of a rejection, or 0
}

func (e webhookError) Error() string { return e.msg }

// failure returns an error that says what the receiver has done.
func (w *Webhook) failure(format string, args ...any) webhookError {
	what := strings.TrimSpace(fmt.Sprintf(format, args...))
	return webhookError{msg: w.url.Host + " " + what, anonymous: "the receiver " + what}
}

// WithoutReceiver describes a failed delivery for the debug log, which must not even name the receiver's host.
func WithoutReceiver(err error) string {
	if e, ok := errors.AsType[webhookError](err); ok {
		return e.anonymous
	}
	return err.Error()
}

// Hint says what may fix an error of Deliver.
func (w *Webhook) Hint(err error) string {
	r, _ := errors.AsType[webhookError](err)
	wrongFormat := r.code == http.StatusBadRequest || r.code == http.StatusUnsupportedMediaType || r.code == http.StatusUnprocessableEntity
	switch {
	case r.code == 0:
		return "Check the URL, and that this host can connect to it"
	case r.code == http.StatusTooManyRequests || r.code >= http.StatusInternalServerError:
		return "The receiver seems to be overloaded or down"
	case wrongFormat && strings.Trim(w.url.Path, "/") == "":
		return "The URL has no path, so its topic or key may be missing"
	case wrongFormat && w.Format == Plain:
		return "For Slack, Mattermost and Discord, put slack+ before the URL"
	case wrongFormat && !strings.HasSuffix(w.url.Path, "/slack"):
		return "For Discord, add /slack to the end of the URL"
	}
	return "Check the URL and its credentials"
}

// unanswered shows only errors of the connection. Those of net/http may quote a malformed answer.
func (w *Webhook) unanswered(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if cause := describeConnectionError(err); cause != "" {
		return webhookError{msg: httpclient.NetworkError(w.url.Host, err).Msg, anonymous: cause}
	}
	return w.failure("sent no valid HTTP response, or a proxy refused the connection")
}

// describeConnectionError leaves out the names and addresses that such errors contain. It returns "" for any other error.
func describeConnectionError(err error) string {
	var errno syscall.Errno
	switch {
	case errors.As(err, new(*net.DNSError)):
		return "the host name cannot be resolved"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "the receiver's certificate cannot be verified"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "the receiver does not use TLS"
	case httpclient.Closed(err):
		return "the receiver has closed the connection"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, new(*net.OpError)):
		return "the connection failed"
	}
	return ""
}
