// Package version names a build of dlock.
package version

import (
	"regexp"
	"runtime/debug"
	"strings"
)

// number is the release that this source is, or will become. tools/version reads this line.
const number = "0.19.0"

// pseudoVersion matches what the go command calls a commit without a tag. Its groups are the time and the commit.
const pseudoVersion = `[-.](\d{14})-([0-9a-f]{12})$`

// OfBuild returns the version of a program that was built without make, in the form of tools/version.
func OfBuild() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return fromModule("")
	}
	return fromModule(info.Main.Version)
}

func fromModule(moduleVersion string) string {
	tag, known := strings.CutPrefix(moduleVersion, "v")
	if !known {
		return number + "-dev"
	}
	clean, dirty := strings.CutSuffix(tag, "+dirty")
	match := regexp.MustCompile(pseudoVersion).FindStringSubmatch(clean)
	if match == nil {
		return tag
	}
	name := number + "-" + match[1] + ".g" + match[2]
	if dirty {
		name += ".dirty"
	}
	return name
}
