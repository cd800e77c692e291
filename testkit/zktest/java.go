package zktest

import (
	"archive/zip"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration/programs"
)

const install = "make test BACKEND=zookeeper"

// unnamedJars are needed for the log and for TLS, but ZooKeeper's manifest doesn't name them.
var unnamedJars = []string{"slf4j-log4j12.jar", "log4j-1.2.jar", "netty-codec.jar", "netty-resolver.jar"}

var jarName = regexp.MustCompile(`[\w.-]+\.jar`)

// classPath returns ZooKeeper's jar and the libraries beside it. The manifest names them by absolute paths, which are wrong
// for an unpacked package, so the jar comes last. A wildcard would include two loggers that conflict.
func classPath(t testing.TB) string {
	t.Helper()
	jar := daemon.Find(t, programs.ZooKeeperJar, install)
	archive, err := zip.OpenReader(jar)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	manifest, err := fs.ReadFile(archive, "META-INF/MANIFEST.MF")
	if err != nil {
		t.Fatal(err)
	}
	unfolded := strings.NewReplacer("\r\n ", "", "\n ", "").Replace(string(manifest))
	var paths []string
	for _, name := range append(jarName.FindAllString(unfolded, -1), unnamedJars...) {
		paths = append(paths, filepath.Join(filepath.Dir(jar), name))
	}
	return strings.Join(append(paths, jar), ":")
}

// sharedClasses returns Java's option for a class archive, which halves the processor time of a server's start. The first call
// starts a server and stops it, and Java writes the archive when it exits. Java ignores an archive that is outdated or empty.
func sharedClasses(t testing.TB) string {
	t.Helper()
	name := fmt.Sprintf("zookeeper-%x.jsa", sha256.Sum256([]byte(daemon.Find(t, "java", install)+classPath(t))))
	return "-XX:SharedArchiveFile=" + daemon.Cached(t, name, func(path string) error {
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			return err
		}
		s, err := start(t, []string{"-XX:ArchiveClassesAtExit=" + path})
		if err != nil {
			return nil // not every Java can write an archive, and the next start reports any other cause
		}
		if err := syscall.Kill(s.PID(), syscall.SIGTERM); err != nil {
			return err
		}
		<-s.Exited()
		return nil
	})
}
