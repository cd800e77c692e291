package programs

import (
	"cmp"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// version holds the numbers of a version, beginning with the major one.
type version []int

func (v version) String() string {
	var parts []string
	for _, n := range v {
		parts = append(parts, strconv.Itoa(n))
	}
	return strings.Join(parts, ".")
}

// versionNumber doesn't match inside a path, which MariaDB prints before its version.
var versionNumber = regexp.MustCompile(`(?:^|[ =])(\d+(?:\.\d+)+)`)

// parseVersion returns the first version in text, or nil.
func parseVersion(text string) (v version) {
	match := versionNumber.FindStringSubmatch(text)
	if match == nil {
		return nil
	}
	for part := range strings.SplitSeq(match[1], ".") {
		n, _ := strconv.Atoi(part) // it only has digits
		v = append(v, n)
	}
	return v
}

// versionOf returns the version of a program or a jar, or nil.
func versionOf(path string) version {
	if name, isJar := strings.CutSuffix(filepath.Base(path), ".jar"); isJar {
		link, _ := firstMatch(filepath.Dir(path), name+"-[0-9]*.jar") // Debian adds one to each jar
		return parseVersion(strings.TrimPrefix(link, name+"-"))
	}
	out, _ := exec.Command(path, "--version").Output()
	firstLine, _, _ := strings.Cut(string(out), "\n")
	return parseVersion(firstLine)
}

// CheckVersion returns an error if the tests would find a version that is too old. A program that doesn't tell its
// version passes, so that a broken server fails its tests instead of being left out.
func (b Bundle) CheckVersion() error {
	if _, isChosen := findChosen(b.programs[0].name); isChosen || b.substituted() {
		return nil
	}
	return b.checkVersion(Find)
}

func (b Bundle) checkVersion(find func(name string) (string, error)) error {
	path, err := find(cmp.Or(b.file, b.programs[0].name))
	if err != nil || b.oldest == nil {
		return nil
	}
	if found := versionOf(path); found != nil && slices.Compare(found, b.oldest) < 0 {
		return fmt.Errorf("%s is version %v, but the tests need %v or later", filepath.Base(path), found, b.oldest)
	}
	return nil
}
