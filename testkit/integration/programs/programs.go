// Package programs finds the servers and other programs that tests run. It prefers those that are installed, and unpacks
// the others from the distribution's packages into a cache, which needs no root and changes nothing on the host.
package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Find returns the path of a program, or of a bundle's file that is named by its absolute path.
func Find(name string) (string, error) {
	if path, ok := findChosen(name); ok {
		return path, nil
	}
	for _, b := range Bundles {
		if !b.provides(name) || !b.comesFromCache() {
			continue
		}
		if filepath.IsAbs(name) {
			return filepath.Join(b.root(), name), nil
		}
		return filepath.Join(b.dir(), wrapperDir, name), nil
	}
	return FindInstalled(name)
}

// chosenVariable names the directory with the programs that tools/with-server provides. No other version may take their place.
const chosenVariable = "DLOCK_TEST_CHOSEN"

func findChosen(name string) (path string, ok bool) {
	dir := os.Getenv(chosenVariable)
	path = filepath.Join(dir, name)
	return path, dir != "" && exists(path)
}

// FindInstalled is Find without the cache.
func FindInstalled(name string) (string, error) {
	if strings.Contains(name, "/") {
		_, err := os.Stat(name)
		return name, err
	}
	for _, dir := range hostDirs() {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed", name)
}

// Path returns a value for PATH with which scripts get the same programs as Find.
func Path() string {
	dirs := filepath.SplitList(os.Getenv(chosenVariable))
	for _, b := range Bundles {
		if b.comesFromCache() {
			dirs = append(dirs, filepath.Join(b.dir(), wrapperDir))
		}
	}
	return strings.Join(append(dirs, hostDirs()...), ":")
}

// UnpackedDirs returns the directories that contain unpacked programs.
func UnpackedDirs() (dirs []string) {
	for _, b := range Bundles {
		if b.unpacked() {
			dirs = append(dirs, filepath.Join(b.dir(), wrapperDir))
		}
	}
	return dirs
}

// hostDirs returns PATH, followed by the directories that Debian leaves out of an ordinary user's.
func hostDirs() []string {
	postgres, _ := filepath.Glob("/usr/lib/postgresql/[1-9][0-9]/bin")
	slices.Reverse(postgres) // the newest first
	return slices.Concat(filepath.SplitList(os.Getenv("PATH")), []string{"/usr/local/sbin", "/usr/sbin", "/sbin"}, postgres)
}

// CacheDir returns the directory for downloaded programs. Root's is outside its home, because PostgreSQL and some scripts
// run as other users.
func CacheDir() string {
	const name = "dlock-test-servers"
	if dir := os.Getenv("DLOCK_TEST_SERVERS"); dir != "" {
		return dir
	}
	if os.Geteuid() == 0 || userCache == "" {
		return filepath.Join("/var/cache", name)
	}
	return filepath.Join(userCache, name)
}

// userCache is read before any test changes HOME.
var userCache, _ = os.UserCacheDir()
