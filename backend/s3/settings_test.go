package s3

import (
	"crypto/sha1"
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/workdir"
	"github.com/dlock/dlock/testkit/backendtest"
)

// TestMain keeps the tests' requests away from Amazon.
func TestMain(m *testing.M) {
	os.Unsetenv("NO_PROXY")
	os.Unsetenv("no_proxy")
	nowhere := httptest.NewServer(http.NotFoundHandler())
	defer nowhere.Close()
	for _, name := range []string{"HTTPS_PROXY", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL_SSO", "AWS_ENDPOINT_URL_SSO_OIDC"} {
		os.Setenv(name, nowhere.URL)
	}
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	m.Run()
}

// configure writes the files of a user, and sets variables of the form NAME=VALUE, which commas separate.
func configure(t *testing.T, config, keys, variables string) {
	t.Helper()
	home := t.TempDir()
	t.Chdir(home)
	for file, content := range map[string]string{
		".aws/config": config, ".aws/credentials": keys, "token": "proof\n", "my keys": `{"AccessKeyId": "PROCESS", "SecretAccessKey": "s"}`,
		fmt.Sprintf(".aws/sso/cache/%x.json", sha1.Sum([]byte("work"))): `{"accessToken": "proof", "expiresAt": "2100-01-01T00:00:00Z"}`,
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("HOME", home)
	for v := range strings.SplitSeq("AWS_CONFIG_FILE=,AWS_SHARED_CREDENTIALS_FILE=,"+variables, ",") {
		if name, value, ok := strings.Cut(v, "="); ok {
			t.Setenv(name, value)
		}
	}
}

// keyService imitates STS, single sign-on, and the metadata services of machines and containers.
func keyService(w http.ResponseWriter, r *http.Request) {
	const (
		asJSON = `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": "s", "Token": "t", "Expiration": "2100-01-01T00:00:00Z"}`
		asXML  = `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>` +
			`<SessionToken>t</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></%[1]sResponse>`
	)
	switch action, machine := r.FormValue("Action"), r.Header.Get("X-Aws-Ec2-Metadata-Token") == "proof"; {
	case r.FormValue("WebIdentityToken") == "proof":
		fmt.Fprintf(w, asXML, action, "WEB")
	case action == "AssumeRole":
		fmt.Fprintf(w, asXML, action, r.FormValue("RoleArn")+" of "+regexp.MustCompile(`Credential=([^/]*)`).FindStringSubmatch(r.Header.Get("Authorization"))[1])
	case r.Header.Get("X-Amz-Sso_bearer_token") == "proof":
		fmt.Fprint(w, `{"roleCredentials": {"accessKeyId": "SSO", "secretAccessKey": "s"}}`)
	case r.URL.Path == "/latest/api/token":
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, "proof")
	case machine && strings.HasSuffix(r.URL.Path, "/role"):
		fmt.Fprintf(w, asJSON, "MACHINE")
	case machine:
		fmt.Fprint(w, "role\n")
	case r.Header.Get("Authorization") == "proof":
		fmt.Fprintf(w, asJSON, "CONTAINER")
	case r.URL.Path == "/busy":
		w.WriteHeader(http.StatusTooManyRequests)
	default:
		w.WriteHeader(http.StatusForbidden)
	}
}

const mine = "aws_access_key_id = MINE\naws_secret_access_key = s3cret\n"

const brokenRole = "role_arn = r\nsource_profile = missing\n"

func TestCredentials(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(keyService))
	defer service.Close()
	for _, name := range []string{"AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL_SSO"} {
		t.Setenv(name, service.URL)
	}
	const process = "credential_process = \"true\" ; cat \"my keys\"\n"
	container := "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + service.URL
	for name, tt := range map[string]struct {
		config, keys, variables, want string
		err                           error
	}{
		"variables":               {keys: "[default]\n" + mine, variables: "AWS_ACCESS_KEY_ID=ENV,AWS_SECRET_ACCESS_KEY=s", want: "ENV"},
		"upper case":              {keys: "[default] ; work\n" + strings.ToUpper(mine), want: "MINE"},
		"colons":                  {keys: "[ default ]\n" + strings.ReplaceAll(mine, " =", ":"), want: "MINE"},
		"from Windows":            {keys: strings.ReplaceAll("\ufeff[default]\n"+mine, "\n", "\r\n"), want: "MINE"},
		"quoted":                  {config: "[profile \"a b\"]\n" + mine, variables: "AWS_PROFILE=a b", want: "MINE"},
		"without a prefix":        {config: "[a]\n" + mine, variables: "AWS_DEFAULT_PROFILE=a", want: "MINE"},
		"both files":              {config: "[default]\naws_access_key_id=x\naws_secret_access_key=x\naws_session_token=x\n", keys: "[default]\n" + mine, want: "MINE"},
		"for the job":             {config: "[default]\nretry_mode = legacy\n" + mine, variables: "AWS_RETRY_MODE=legacy,AWS_ROLE_ARN=r", want: "MINE"},
		"process":                 {config: "[default]\n" + process, want: "PROCESS"},
		"role":                    {config: "[default]\nrole_arn = r\nsource_profile = a\n[profile a]\n" + process, want: "r of PROCESS"},
		"role of itself":          {config: "[default]\nrole_arn = r\nsource_profile = default\n" + mine, want: "r of MINE"},
		"web identity":            {variables: "AWS_ROLE_ARN=r,AWS_WEB_IDENTITY_TOKEN_FILE=token,PATH=", want: "WEB"},
		"single sign-on":          {config: "[default]\nsso_session=work\nsso_account_id=1\nsso_role_name=r\n[sso-session work]\nsso_region=r\n", want: "SSO"},
		"container":               {variables: container + ",AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=token", want: "CONTAINER"},
		"machine":                 {variables: "AWS_EC2_METADATA_DISABLED=", want: "MACHINE"},
		"stray source":            {config: "[default]\nsource_profile = a\n", keys: "[default]\n" + mine, want: "MINE"},
		"role and process":        {config: "[default]\nrole_arn = r\nsource_profile = a\n" + process, keys: "[a]\n" + mine, want: "r of MINE"},
		"odd values":              {config: "[default]\nmax_attempts =\nrequest_checksum_calculation = never\n" + mine, want: "MINE"},
		"indented":                {keys: "[default]\n" + strings.ReplaceAll(mine, "aws_", "  aws_"), want: "MINE"},
		"indented after no value": {keys: "[default]\n  aws_session_token =\n" + strings.ReplaceAll(mine, "aws_", "  aws_"), want: "MINE"},
		"comment signs":           {keys: "[a#1]\naws_access_key_id = MINE\naws_secret_access_key = #s\n", variables: "AWS_PROFILE=a#1", want: "MINE"},
		"unused role":             {config: "[default]\n" + brokenRole, variables: "AWS_ACCESS_KEY_ID=ENV,AWS_SECRET_ACCESS_KEY=s", want: "ENV"},
		"unused profile":          {variables: "AWS_PROFILE=job,AWS_ACCESS_KEY_ID=ENV,AWS_SECRET_ACCESS_KEY=s", want: "ENV"},
		"broken role":             {config: "[default]\n" + brokenRole + mine, err: backend.ErrInvalid},
		"none":                    {err: backend.ErrDenied},
		"refused":                 {variables: container, err: backend.ErrDenied},
		"throttled":               {variables: container + "/busy", err: backend.ErrUnavailable},
		"process fails":           {config: "[default]\ncredential_process = echo s3cret\n", err: backend.ErrDenied},
		"half of the keys":        {keys: "[default]\naws_secret_access_key = s3cret\n", err: backend.ErrInvalid},
		"unknown profile":         {keys: "[default]\n" + mine, variables: "AWS_PROFILE=b", err: backend.ErrInvalid},
		"endless file":            {variables: "AWS_CONFIG_FILE=/dev/zero", err: backend.ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			configure(t, tt.config, tt.keys, tt.variables)
			keys, err := open(t, "s3://b?endpoint="+service.URL).keys.Get(t.Context())
			if keys.AccessKeyID != tt.want || keys.SessionToken == "x" || !errors.Is(err, tt.err) || strings.Contains(fmt.Sprint(err), "s3cret") {
				t.Errorf("%+v, %v; want %q, %v", keys, err, tt.want, tt.err)
			}
			if backend.Retryable(err) != (tt.err == backend.ErrUnavailable) {
				t.Errorf("retryable is %v: %v", backend.Retryable(err), err)
			}
		})
	}
}

// TestEndpoint sends no request.
func TestEndpoint(t *testing.T) {
	const profile, services = "[default]\nendpoint_url = http://profile\n", "services = a\n[services a]\ns3 =\n  endpoint_url = http://services\n"
	for name, tt := range map[string]struct{ options, config, keys, variables, want string }{
		"URL":                {options: "?endpoint=http://url", variables: "AWS_ENDPOINT_URL_S3=%,AWS_PROFILE=job,AWS_CA_BUNDLE=none", want: "http://url"},
		"variable":           {config: profile + services, variables: "AWS_ENDPOINT_URL=http://variable", want: "http://variable"},
		"services":           {config: profile + services, want: "http://services"},
		"file with the keys": {config: "[default]\nregion = x\n", keys: profile, want: "http://profile"},
		"another service":    {config: profile + "sqs =\n  endpoint_url = http://sqs\n", want: "http://profile"},
		"plugin":             {config: "[default]\ns3 =\n  signature_version = s3v4\n  endpoint_url = http://plugin\n", want: "http://plugin"},
		"indented":           {config: "[default]\n  cli_pager =\n  sqs =\n    endpoint_url = http://sqs\n  endpoint_url = http://profile\n", want: "http://profile"},
		"broken role":        {config: profile + brokenRole, want: "http://profile"},
		"unknown session":    {config: profile + "sso_session = x\n", want: "http://profile"},
		"half of the keys":   {config: "[default]\n", keys: profile + "aws_access_key_id = x\n", want: "http://profile"},
		"role across files":  {config: "[default]\n[profile a]\n" + mine, keys: profile + "role_arn = r\nsource_profile = a\n", want: "http://profile"},
		"turned off":         {config: profile + "ignore_configured_endpoint_urls = true\n", want: "s3.amazonaws.com"},
	} {
		t.Run(name, func(t *testing.T) {
			configure(t, tt.config, tt.keys, tt.variables)
			if got := open(t, "s3://k:s@b"+tt.options).Locate("j")[0]; got.Value != tt.want {
				t.Errorf("%+v, want %s", got, tt.want)
			}
		})
	}
}

// Earlier releases use such an endpoint. This test sends no request.
func TestIgnoredEndpointIsReported(t *testing.T) {
	configure(t, "", "", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true,AWS_ENDPOINT_URL=http://variable")
	for options, want := range map[string]bool{"": true, "?endpoint=http://url": false} {
		alert := false
		b, err := Open("s3://k:s@b"+options, backend.Settings{Alert: func(string) { alert = true }})
		if err != nil {
			t.Fatal(err)
		}
		if backend.Locate(b, "j"); alert != want {
			t.Errorf("%q: alert %v", options, alert)
		}
	}
}

func TestCABundle(t *testing.T) {
	server := httptest.NewTLSServer(&quirkyStore{})
	defer server.Close()
	configure(t, "[default]\nca_bundle = ca.pem\n", "", "")
	if err := os.WriteFile("ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	backendtest.MustAcquire(t, open(t, "s3://k:s@b?endpoint="+server.URL), backendtest.NoWait(lock("j")))
}

func TestDamagedProfileShowsNoSecret(t *testing.T) {
	configure(t, "", "", "")
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		file := []byte("[default]\nrole_arn = r\nsource_profile = a\n" + mine + "[profile a]\nregion = x\n" + mine)
		for range 3 {
			const marks = "\n \t[]=:#\"'"
			file = slices.Insert(file, random.IntN(len(file)), marks[random.IntN(len(marks))])
		}
		if err := os.WriteFile(".aws/config", file, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readProfile(); strings.Contains(fmt.Sprint(err), "s3cret") {
			t.Fatalf("%q: %v", file, err)
		}
	}
}

func TestKeeperRereadsARelativeCredentialsFile(t *testing.T) {
	configure(t, "", string(respell("[default]\n"+mine, "")), "AWS_SHARED_CREDENTIALS_FILE=.aws/credentials")
	t.Cleanup(workdir.Leave())
	if p, err := readProfile(); err != nil || p.Credentials.AccessKeyID != "MINE" {
		t.Errorf("got the key %q: %v", p.Credentials.AccessKeyID, err)
	}
}
