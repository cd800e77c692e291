package postgres

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/dlock/dlock/internal/limited"
)

// config returns the settings of pgconn, without the password and the network connection.
func (b *Backend) config(credentials *Options) (*pgconn.Config, error) {
	neutral, err := neutralConfig()
	if err != nil {
		return nil, err
	}
	c, server := neutral.Copy(), b.opts.Server
	c.Database, c.User = b.opts.database(), credentials.Server.User
	c.ChannelBinding, c.RequireAuth = cmp.Or(credentials.settings.get("channel_binding"), "prefer"), credentials.settings.get("require_auth")
	c.RuntimeParams = map[string]string{"client_encoding": "UTF8", "application_name": server.ApplicationName}
	if server.Options != "" {
		c.RuntimeParams["options"] = server.Options
	}
	c.MaxProtocolMessageBodyLen = 2 * limited.Record // the answer of a web server reads as a length of a gigabyte
	c.OnNotification = func(_ *pgconn.PgConn, n *pgconn.Notification) { b.listener.notify(n.Channel, n.Payload) }
	return c, nil
}

// neutralSettings override each variable that pgconn reads. Nothing connects to this host, see dialOnce.
const neutralSettings = "host=/ port=1 user=none password=none connect_timeout=0 sslmode=disable sslrootcert='' sslcertmode=allow " +
	"sslnegotiation=postgres target_session_attrs=any min_protocol_version=3.0 max_protocol_version=3.0 channel_binding=prefer require_auth=''"

// neutralConfig returns a configuration that owes nothing to the environment. Package pgconn accepts only those of its own
// parser, which fails if it cannot find PGSERVICE. So it gets an empty service instead.
var neutralConfig = sync.OnceValues(parseNeutralConfig)

func parseNeutralConfig() (*pgconn.Config, error) {
	if os.Getenv("PGSERVICE") == "" {
		return pgconn.ParseConfig(neutralSettings)
	}
	if r, w, err := os.Pipe(); err == nil { // a container may have no writable directory
		defer r.Close()
		if c, err := withEmptyService(w, fmt.Sprint("/dev/fd/", r.Fd())); err == nil {
			return c, nil
		}
	}
	f, err := os.CreateTemp("", "dlock")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	return withEmptyService(f, f.Name())
}

// withEmptyService writes a service file to w, and lets pgconn read it from path.
func withEmptyService(w *os.File, path string) (*pgconn.Config, error) {
	_, err := w.WriteString("[none]\n")
	if err := cmp.Or(err, w.Close()); err != nil {
		return nil, err
	}
	return pgconn.ParseConfig(neutralSettings + " service=none servicefile='" + strings.NewReplacer(`'`, `\'`, `\`, `\\`).Replace(path) + "'")
}
