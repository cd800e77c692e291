//go:build containers

// Package containers runs the manual's recipes under a real Docker engine and a real kubelet. "make test-containers" starts
// it on the test host that the script "host" creates.
package containers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// patience limits each wait. It covers a TTL and the start of a pod on a busy machine.
const patience = 3 * time.Minute

// baseImage stands in for Debian's image. The test binary plays each job of the manual, see playJob.
const baseImage = `FROM busybox
COPY backup /usr/bin/
RUN ln -s backup /usr/bin/work && ln -s /usr/bin/backup /backup.sh && echo '#!/bin/sh' >/bin/apt-get && chmod +x /bin/apt-get
`

// dashImage has this host's shell, which is Debian's dash, as its /bin/sh.
const dashImage = `FROM with-dlock
COPY root /
RUN ln -sf dash /bin/sh
`

func TestMain(m *testing.M) {
	if address := os.Getenv(jobVariable); address != "" {
		os.Exit(playJob(address))
	}
	if os.Getenv("HOST_PROGRAMS") == "" {
		fmt.Println(`these tests must not use this machine's Docker: run "make test-containers"`)
		os.Exit(1)
	}
	build := exec.Command("sh", "-ec", `mkdir /run/base; cp "$0" /run/base/backup; cp /usr/bin/dlock /run/base
		echo "$1" | docker build -t debian:stable-slim -f - /run/base
		printf 'FROM debian:stable-slim\nCOPY dlock /usr/bin/' | docker build -t with-dlock -f - /run/base
		mkdir -p /run/dash/root; cp --parents /bin/dash $(ldd /bin/dash | grep -o '/[^ ]*') /run/dash/root
		echo "$2" | docker build -t with-dash -f - /run/dash`, os.Args[0], baseImage, dashImage)
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Printf("building the images: %v\n%s", err, out)
		os.Exit(1)
	}
	m.Run()
}

// blocks returns the code blocks of a section of the manual.
func blocks(t *testing.T, page, heading string) (list []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs", page))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```$").FindAllStringSubmatch(section, -1) {
		list = append(list, match[1])
	}
	if len(list) == 0 {
		t.Fatalf("%s has no recipe under %q", page, heading)
	}
	return list
}

// replace is strings.ReplaceAll for a text that must contain old.
func replace(t *testing.T, text, old, new string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("the recipe no longer contains %q:\n%s", old, text)
	}
	return strings.ReplaceAll(text, old, new)
}

// receive waits for the next value of a channel.
func receive[T any](t *testing.T, what string, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(patience):
		t.Fatalf("waited in vain for %s", what)
	}
	return value
}
