//go:build testall

package mysql

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// ask returns the last column of a query with one row, as the connection for a URL sees it.
func ask(t *testing.T, address, query string) (answer string, err error) {
	t.Helper()
	err = use(t, address).with(t.Context(), func(_ context.Context, s *session) error {
		lastColumn := func(v values) string { return v.text(len(v) - 1) }
		answer, err = queryRow(t.Context(), s, lastColumn, query)
		return err
	})
	return answer, err
}

// TestVersionsOptionFiles gives the same files to dlock and to the mysql client.
func TestVersionsOptionFiles(t *testing.T) {
	t.Parallel()
	client := daemon.Find(t, "mysql", "make test-all BACKEND=mysql")
	one, other, dir, included := mysqltest.Start(t), mysqltest.Start(t), t.TempDir(), t.TempDir()
	for _, server := range []*mysqltest.Server{one, other} {
		server.Do("CREATE DATABASE e", "CREATE USER ann IDENTIFIED BY 'pw'", `CREATE USER odd IDENTIFIED BY 'a #"\\q;'`, "GRANT ALL ON *.* TO ann, odd")
	}
	second := writeFile(t, included, "b.cnf", "[client]\ndatabase=e\n")
	writeFile(t, included, "a.cnf", fmt.Sprintf("[client]\nport=%d\ndatabase=none\n", other.Port))
	writeFile(t, included, "c.bak", "[client]\nuser=none\n")
	// TestOptionFileAndURL has the files where [client] alone names a place, and another part contradicts it.
	base := fmt.Sprintf("[mysql]\nhost=127.0.0.1\nport=%d\ndatabase=d\n[client]\nuser=ann\npassword=pw\n", one.Port)
	const who = "SELECT CONCAT_WS(' ', @@port, CURRENT_USER(), DATABASE())"
	for _, more := range []string{
		"", "password = pw # changed in May\n; user=x\n  # user=y", "database=e#comment", "database = 'e' # it's quoted",
		"user=odd\n" + `password="a #\"\\q;"`, "user=odd\n" + `password='a\s#"\q;'`,
		"[mysql]\ndatabase=e", "[mysql]\ndatabase=e\n[client]\ndatabase=d", "[mysqld]\nport=1\n[CLIENT] # again\ndatabase=e",
		"[mysqldump]\nuser=none", "loose_database=e", "!include " + second, "!include " + second + "\ndatabase=d", "!includedir " + included,
		"host=localhost\nsocket=" + other.Socket(), "socket=" + other.Socket(), "host=localhost\nprotocol=TCP\nsocket=" + other.Socket(),
	} {
		text := base + more + "\n"
		want, err := exec.Command(client, "--defaults-file="+writeFile(t, dir, "my.cnf", text), "-NBe", who).Output()
		if err != nil {
			t.Errorf("%q: the client fails: %v", more, err)
			continue
		}
		for _, saved := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")} {
			if got, err := ask(t, "mysql:///?defaults-file="+writeFile(t, dir, "my.cnf", saved), who); got+"\n" != string(want) {
				t.Errorf("%q: dlock reaches %q (%v), the client %q", more, got, err, want)
			}
		}
	}
	for _, more := range []string{"user=odd\n" + `password=a #"\q;`, "[mysql]\nuser=none", "[mysql]\npassword=other"} {
		if _, err := ask(t, "mysql:///?defaults-file="+writeFile(t, dir, "my.cnf", base+more), who); !errors.Is(err, backend.ErrDenied) {
			t.Errorf("%q, with which the client can't log in: %v", more, err)
		}
	}
}

func TestVersionsTLSModes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key, stranger := filepath.Join(dir, "cert"), filepath.Join(dir, "key"), filepath.Join(dir, "stranger")
	daemon.Certificate(t, stranger, key)
	daemon.Certificate(t, cert, key)
	server := mysqltest.Start(t, "--ssl-cert="+cert, "--ssl-key="+key)
	const plain, encrypted, refused = "", "TLSv1.3", "refused"
	for _, tt := range []struct{ options, file, want string }{
		{"", "", encrypted}, {"ssl-mode=DISABLED", "", plain}, {"", "skip-ssl", plain}, {"useSSL=false", "", plain},
		{"ssl-mode=required", "ssl-mode=DISABLED", encrypted}, {"tls=skip-verify", "tls-version=TLSv1.2", "TLSv1.2"},
		{"useSSL=true&verifyServerCertificate=false", "", encrypted}, {"useSSL=true&verifyServerCertificate=true", "", refused},
		{"sslaccept=strict", "", refused}, {"", "ssl-mode=VERIFY_IDENTITY", refused}, {"", "ssl-verify-server-cert", refused},
		{"ssl-mode=VERIFY_CA&server-name=x&ca=" + cert, "", encrypted}, {"ssl-mode=VERIFY_CA&ca=" + stranger, "", refused},
		{"ssl-mode=VERIFY_IDENTITY&server-name=x&ca=" + cert, "", refused}, {"ssl-mode=REQUIRED&ssl-ca=" + stranger, "", refused},
		{"", "ssl-ca=" + cert, encrypted}, {"", "ssl-ca=" + stranger, refused},
		{"", "skip-ssl\nssl-ca=" + cert, encrypted}, {"", "ssl=0\nenable-ssl-verify-server-cert", refused}, {"", "ssl-ca=" + cert + "\nskip-ssl", plain},
		{"", "loose-ssl-mode=PREFERRED\nssl-verify-server-cert", refused},
		{"useSsl=true&enabledTLSProtocols=TLSv1.2&tinyInt1isBit=false&sslcert=" + cert, "", "TLSv1.2"},
		{"tls-version=TLSv1.0", "", plain}, // the handshake fails
	} {
		file := writeFile(t, dir, "my.cnf", "[client]\n"+tt.file)
		got, err := ask(t, server.URL("d")+"?defaults-file="+file+"&"+tt.options, "SHOW SESSION STATUS LIKE 'Ssl_version'")
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
			got, err = refused, nil
		}
		if got != tt.want || err != nil {
			t.Errorf("%+v: %q, %v", tt, got, err)
		}
	}
	for _, options := range []string{"ssl-mode=REQUIERD", "ssl-mod=REQUIRED", "allowCleartextPasswords=true"} {
		if _, err := ParseURL("mysql://h/d?" + options); !errors.Is(err, backend.ErrInvalid) {
			t.Errorf("%s: %v", options, err)
		}
	}
}

// TestPlainServer checks a server without TLS, also behind a proxy that announces the version of ProxySQL.
func TestPlainServer(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t, "--skip-ssl")
	if _, err := ask(t, server.URL("d")+"?ssl-mode=REQUIRED", "SELECT 1"); err == nil {
		t.Error("REQUIRED connects without TLS")
	}
	m := newPatchingMeter(t, server.Addr(), func(b []byte) { copy(b[5:], proxyVersion) })
	backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, through(m.addr(), "")), exclusive("j")))
}
