package testscripts

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// secretsScript gives dlock secrets in every way, and lets it both succeed and fail. Each secret contains "s3cret" or is
// written to the file "tokens".
const secretsScript = `
dlock run --cron @yearly job -c 'echo $DLOCK_TOKEN >>tokens; ! dlock run -n job true s3cret'
dlock run -b "$DLOCK_BACKEND" --cron @yearly job -- true s3cret
token=$(dlock acquire --ttl 10m steps); echo $token >>tokens
dlock renew steps $token
dlock run --token $token steps -- true s3cret
dlock release steps $token
sh -ec 'dlock acquire --pid $$ script >token; dlock release script $(cat token)'; cat token >>tokens
dlock inspect --check --notify "$RECEIVER/s3cret" job
set +e
dlock release steps $token
dlock run job -- "no-such-program s3cret"
dlock run job --password=s3cret
dlock run "redis://:s3cret@host/a name" -- true
dlock inspect --check --notify 'false s3cret' job
dlock inspect --check --notify "$RECEIVER/s3cret?broken" job
dlock run -n -b "$(echo "$DLOCK_BACKEND" | sed s/s3cret/wrong-s3cret/)" job -- true
true`

// logWithoutSecrets runs secretsScript on a lock service, and returns the log after checking it.
func logWithoutSecrets(t *testing.T, url string) string {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Query().Has("broken") {
			http.Error(w, req.URL.Path, http.StatusInternalServerError)
		}
	}))
	defer receiver.Close()
	script := exec.Command("sh", "-ec", secretsScript)
	script.Dir = t.TempDir()
	script.Env = append(os.Environ(), "DLOCK_BACKEND="+url, "DLOCK_DEBUG_LOG=log", "RECEIVER="+receiver.URL, "AWS_EC2_METADATA_DISABLED=true")
	wantExit(t, script, 0)

	log, tokens := read(t, filepath.Join(script.Dir, "log")), read(t, filepath.Join(script.Dir, "tokens"))
	for _, secret := range append(strings.Fields(tokens+strings.ReplaceAll(tokens, "-", "")), "s3cret", receiver.Listener.Addr().String()) {
		if strings.Contains(log, secret) {
			t.Errorf("the log contains %s:\n%s", secret, log)
		}
	}
	for _, event := range []string{
		"lock granted", "subcommand=keeper", "already ran", "code=76", "code=127",
		"notification delivered", "exit status 1", "the receiver responded with 500",
	} {
		if !strings.Contains(log, event) {
			t.Errorf("the log lacks %q:\n%s", event, log)
		}
	}
	return log
}

func TestDebugLogOfFilesHasNoSecret(t *testing.T) {
	t.Parallel()
	logWithoutSecrets(t, "file://"+t.TempDir())
}

// fullPipe returns a named pipe that blocks every write.
func fullPipe(t *testing.T) *os.File {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	for err == nil {
		_, err = syscall.Write(fd, []byte{'.'})
	}
	if err != syscall.EAGAIN || syscall.SetNonblock(fd, false) != nil {
		t.Fatal(err)
	}
	pipe := os.NewFile(uintptr(fd), path)
	t.Cleanup(func() { pipe.Close() })
	return pipe
}

func TestDebugSurvivesClosedStderr(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	reader.Close()
	inspect := exec.Command("dlock", "inspect", "--debug", "-b", "file://"+t.TempDir(), "job")
	inspect.Stderr = writer
	if err := inspect.Run(); err != nil {
		t.Error(err)
	}
}
