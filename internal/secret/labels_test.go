package secret

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// hiddenLines has a line of output, and after " => " what is left of it.
const hiddenLines = `
+ openssl enc -pass pass:hunter2 -in shop.sql => + openssl …
++ zip -P swordfish a.zip => ++ zip …
+ '[' -n swordfish ']' => + '[' …
Packing... + zip -P swordfish => Packing... + zip …
+ X=sword fish => + X=…
+backup.sh:12> 7z a -pswordfish => +backup.sh:12> 7z …
Dec 30 02:00:01 + lftp -u ann,swordfish => Dec 30 02:00:01 + lftp …
+12: zip -P swordfish => +12: zip …
+backup.sh:main: zip -P swordfish => +backup.sh:main: zip …
backup[7]: + zip -P swordfish => backup[7]: + zip …
db-1  | + zip -P swordfish => db-1  | + zip …
DB_PASSWORD := swordfish => DB_PASSWORD := …
  secret_key_base: swordfish =>   secret_key_base: …
{"tokens":["swordfish"]} => {"tokens":[…]}
<db><password>swordfish</password></db> => <db><password>…
PGPASSWORD=correct horse: battery => PGPASSWORD=…
export API_KEY='a b' # note => export API_KEY=… # note
Command failed: PGPASSWORD=correct horse pg_dump: connection refused => Command failed: PGPASSWORD=…: connection refused
connect "host=db password=swordfish": no route => connect "host=db password=…": no route
level=error token=swordfish msg="disk full" => level=error token=… msg="disk full"
login with password=swordfish failed after 3 tries => login with password=… failed after 3 tries
bad secret=swordfish (HTTP 403) => bad secret=… (HTTP 403)
cannot create ":s3,env_auth=true:b": no such bucket => cannot create ":s3,env_auth=…": no such bucket
export failed with { user: 'app', token: 'sword fish', code: 7 } => export failed with { user: 'app', token: …, code: 7 }
  apiKey: 'swordfish', =>   apiKey: …,
{"password":"a\", b","error":"locked"} => {"password":…,"error":"locked"}
body: "{\"token\":\"a b\",\"n\":1}" => body: "{\"token\":…,\"n\":1}"
{"pin_token": 481516, "n": 1} => {"pin_token": …, "n": 1}
{:password=>"a b", :port=>1} => {:password=>…, :port=>1}
    [password] => sword fish =>     [password] => …
x password='it'\''s a' y => x password=… y
x password='never closed: abc => x password=…
ValueError: Invalid header value b'Bearer hunter2\n' => ValueError: Invalid header value b'Bearer …'
cannot connect with {User:app Password:sword fish Host:db}: refused => cannot connect with {User:app Password:… Host:db}: refused
map[token:swordfish user:app] => map[token:… user:app]
ERROR 1396: CREATE USER a identified by 'sword''fish' failed => ERROR 1396: CREATE USER a identified by … failed
CREATE USER app PASSWORD 'sword fish'; => CREATE USER app PASSWORD …;
    password: correct horse: battery =>     password: …
 3 |   db_password: @swordfish =>  3 |   db_password: …
  token: swordfish =>   token: …
> X-Api-Key: swordfish => > X-Api-Key: …
ERROR password: swordfish => ERROR password: …
02:00:01 [fatal] db_passphrase: sword fish => 02:00:01 [fatal] db_passphrase: …
Error: invalid token: hunter2 (expired) => Error: invalid token: … (expired)
Error: token 'hunter2' is revoked => Error: token '…' is revoked
Authorization: OAuth id=1, signature=swordfish => Authorization: …
> Authorization: Basic c3dvcmQ= => > Authorization: …
< Set-Cookie: sid=swordfish; Path=/ => < Set-Cookie: …
{'Cookie': 'sid=swordfish', 'Host': 'db'} => {'Cookie': …, 'Host': 'db'}
  encryptionKey: swordfish =>   encryptionKey: …
x password=a -H "Authorization: Basic swordfish" => x password=…: …
cannot open app:sword@fish@tcp(db:3306)/shop: refused => cannot open app:…@tcp(db:3306)/shop: refused
Command failed: mysqldump -u root -psword fish: exit 2 => Command failed: mysqldump …: exit 2
('tool', '--token', 'swordfish') => ('tool …
{ hosts: ['a', 'b'], token: 'x' } => { hosts: ['a', 'b'], token: … }`

func TestOnlyTheValueIsHidden(t *testing.T) {
	for row := range strings.SplitSeq(hiddenLines[1:], "\n") {
		parts := strings.Split(row, " => ")
		line, want := strings.Join(parts[:len(parts)/2], " => "), strings.Join(parts[len(parts)/2:], " => ")
		if got := HideInOutput(line); got != want {
			t.Errorf("%s\n got %s\nwant %s", line, got, want)
		}
	}
}

// plainErrors have a secret word or a plus sign, but no secret.
const plainErrors = `
failed to get token: connection refused
failed to refresh token: EOF
get token: oauth2: cannot fetch token: 401 Unauthorized
reading token: x509: certificate signed by unknown authority
cannot read secret: /run/secrets/db1
cat: token: No such file or directory
cat: /etc/app/password: Нет такого файла или каталога
passwd: Authentication token manipulation error
Password: su: Authentication failure
ERROR: password: must have 8 characters
Enter password: ERROR 1045 (28000): Access denied for user 'a'@'h' (using password: YES) when trying to connect
ExpiredToken: The security token included in the request is expired
JsonWebTokenError: 'jwt' malformed
KeyError: 'DB_PASSWORD'
job.sh: line 3: DB_PASSWORD: unbound variable
job.sh: 3: API_TOKEN: parameter not set
SyntaxError: Unexpected token '<' in JSON
Error from server (NotFound): secret "db" not found
missing bearer token
failed to parse cookie: unexpected end
NoSuchKey: backup.tar
dial tcp auth:8080: connection refused
thread 'main' panicked at app::auth::login2
not authorized to perform: secretsmanager:GetSecretValue on this resource
options: use_auth=false retries=3
  token: undefined,
[2027-01-05 02:00:01 +0000] [7] [ERROR] Worker failed to boot
2027-01-05 02:00:01 +01:00 [ERR] the disk is full
2027-01-05 02:00:01.123 +03 [7] FATAL: database "shop" does not exist
failed to load credentials: unreadable
usage: login <user> <password> [host]
+ cleanup
+----+------+
1 + 2 is not 4`

func TestErrorsWithSecretWordsStayWhole(t *testing.T) {
	for line := range strings.SplitSeq(plainErrors[1:], "\n") {
		if got := HideInOutput(line); got != line {
			t.Errorf("%s\nbecomes %s", line, got)
		}
	}
}

func TestEveryWordCountsEverywhere(t *testing.T) {
	for _, w := range words {
		url := "redis://db?" + w.text + "=hunter2"
		if !InQuery(url) || Hide(url, url) != "redis://…" {
			t.Errorf("%s is not a secret in a URL", w.text)
		}
		for _, form := range []string{"%s=swordfish", "MY_%s = swordfish", "{ %s: 'swordfish' }", "  %s: swordfish", "{A:1 %s:swordfish}"} {
			if got := HideInOutput(fmt.Sprintf(form, w.text)); strings.Contains(got, "swordfish") {
				t.Errorf("got %s", got)
			}
		}
	}
}

func TestPathsThatEarlierReleasesAcceptAreNoOptions(t *testing.T) {
	if InOption("/api_key=1/sort_key=2/pw=3") || !InOption("/db&Password=1") {
		t.Error("the refused words have changed")
	}
}

func TestLineWithManyLabels(t *testing.T) {
	for _, piece := range []string{"a token=hunter2 b=1 ", "page_token=1 token: 'hunter2', "} {
		if got := HideInOutput(strings.Repeat(piece, 3*maxValues)); strings.Contains(got, "hunter2") {
			t.Errorf("got %s", got)
		}
	}
}

// Any line is survived, and a secret is hidden whatever its other characters are.
func FuzzHideInOutput(f *testing.F) {
	for line := range strings.SplitSeq(hiddenLines+plainErrors, "\n") {
		f.Add(line)
	}
	printable := regexp.MustCompile(`^[!-~]*$`)
	f.Fuzz(func(t *testing.T, text string) {
		if got := HideInOutput(text); utf8.ValidString(text) && !utf8.ValidString(got) {
			t.Errorf("%q becomes %q", text, got)
		}
		value := strings.ReplaceAll(text, " ", "")
		if !printable.MatchString(value) {
			return
		}
		value = "a" + value + "hunter2"
		for _, line := range []string{"+ zip -P " + value, "TOKEN=" + value, "failed: tool --password " + value, fmt.Sprintf(`{"token": %q}`, value)} {
			if got := HideInOutput(line); strings.Contains(got, "hunter2") {
				t.Errorf("%s becomes %s", line, got)
			}
		}
	})
}

// A URL's password stays out of a message, however the message quotes it.
func FuzzHide(f *testing.F) {
	f.Add(`it's "a" \ ü/@?`)
	f.Fuzz(func(t *testing.T, password string) {
		url := "redis://ann:" + password + "hunter2@db"
		if got := Hide(fmt.Sprintf("%s, or %q", url, url), url); got != `redis://…, or "redis://…"` {
			t.Errorf("%q becomes %s", url, got)
		}
	})
}

func TestEachLabelHidesItsExample(t *testing.T) {
	const secret = "hunter2"
	for _, l := range slices.Concat(labels(), options()) {
		left := without(l.example, valuesIn(l.example, []label{l}))
		if !strings.Contains(l.example, secret) || strings.Contains(left, secret) {
			t.Errorf("%q becomes %q", l.example, left)
		}
	}
}
