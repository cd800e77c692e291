// Package links checks that everything which points into the manual leads somewhere, in a clone and in a package.
package links

import (
	"cmp"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// docDir is where the packages install the manual.
const docDir = "/usr/share/doc/dlock/"

var (
	tree = os.DirFS("../..")

	codeBlock    = regexp.MustCompile("(?ms)^```.*?^```$")
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN_-]`)
	markdownLink = regexp.MustCompile(`\]\(([^)#\s]*)#?([^)\s]*)\)`)
	// mention matches a page that is named by its path in the tree, such as docs/cron.md#run-shell-code or README.md.
	mention = regexp.MustCompile(`\b(docs/[\w/-]+\.md|(?:README|CHANGELOG|CONTRIBUTING|SECURITY)\.md)#?([\w-]*)`)
)

// link points to a file by its path in the tree, and optionally to a heading in it.
type link struct{ file, anchor string }

func TestLinksBetweenPages(t *testing.T) {
	for _, page := range pages(t) {
		for _, l := range linksOn(t, page) {
			l.check(t, page)
		}
	}
}

// TestPagesNamedElsewhere covers help texts, hints, comments, man pages and the GitHub Action.
func TestPagesNamedElsewhere(t *testing.T) {
	sources := filesBelow(t, "main.go", "backend", "cmd", "internal", "lock", "engine", "renew", "runner", "testkit",
		"man", "action", "action.yml", "Makefile", "goreleaser.yaml")
	for _, file := range sources {
		for _, m := range mention.FindAllStringSubmatch(read(t, file), -1) {
			link{m[1], m[2]}.check(t, file)
		}
	}
}

// A release's page is outside the tree, so a relative link would lead nowhere.
func TestLinksInReleaseNotes(t *testing.T) {
	t.Setenv("GITHUB_REPOSITORY", "owner/name")
	number, err := exec.Command("../version", "--number").Output()
	if err != nil {
		t.Fatal(err)
	}
	tag := "v" + strings.TrimSpace(string(number)) + "-rc.1"
	notes, err := exec.Command("../release-notes", tag).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, notes)
	}
	for _, m := range markdownLink.FindAllStringSubmatch(string(notes), -1) {
		if file, ok := strings.CutPrefix(m[1], "https://github.com/owner/name/blob/"+tag+"/"); ok {
			link{file, m[2]}.check(t, "the release notes")
		} else if !strings.HasPrefix(m[1], "https://") {
			t.Errorf("the release notes have the relative link %s", m[0])
		}
	}
}

func TestPackagesContainEveryLinkedFile(t *testing.T) {
	needed := pages(t)
	for _, page := range pages(t) {
		for _, l := range linksOn(t, page) {
			needed = append(needed, l.file)
		}
	}
	slices.Sort(needed)
	inArchive, inPackage := shippedFiles(t)
	for _, file := range slices.Compact(needed) {
		if !slices.Contains(inArchive, file) {
			t.Errorf("add %s to the archives in goreleaser.yaml", file)
		}
		if !slices.Contains(inPackage, file) {
			t.Errorf("add %s to the packages in goreleaser.yaml", docDir+file)
		}
	}
}

// A file without a mode would get the one it has in the checkout, which depends on the umask.
func TestEveryPackagedFileHasAMode(t *testing.T) {
	archived, packaged := releaseEntries(t)
	for _, e := range slices.Concat(archived, packaged) {
		if mode := cmp.Or(e.Info.Mode, e.FileInfo.Mode); mode != 0o644 {
			t.Errorf("%s has the mode %#o in goreleaser.yaml, want 0644", e.Src, mode)
		}
	}
}

func TestAnchors(t *testing.T) {
	got := anchors("# How `--cron` decides\n## Other\n```sh\n# comment\n```\n## Other\n")
	if want := []string{"how---cron-decides", "other", "other-1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// entry describes files in goreleaser.yaml.
type entry struct {
	Src, Dst string
	Info     struct{ Mode fs.FileMode } // in an archive
	FileInfo struct{ Mode fs.FileMode } `yaml:"file_info"` // in a package
}

func releaseEntries(t *testing.T) (archived, packaged []entry) {
	var config struct {
		Archives [1]struct{ Files []entry }
		Nfpms    [1]struct{ Contents []entry }
	}
	if err := yaml.Unmarshal([]byte(read(t, "goreleaser.yaml")), &config); err != nil {
		t.Fatal(err)
	}
	return config.Archives[0].Files, config.Nfpms[0].Contents
}

// shippedFiles returns the files that keep their relative path in a release's archive, and below docDir in a package.
func shippedFiles(t *testing.T) (inArchive, inPackage []string) {
	archived, packaged := releaseEntries(t)
	for _, e := range archived {
		if e.Dst == "" {
			inArchive = append(inArchive, filesBelow(t, e.Src)...)
		}
	}
	for _, e := range packaged {
		if e.Dst == docDir+e.Src {
			inPackage = append(inPackage, filesBelow(t, e.Src)...)
		}
	}
	return inArchive, inPackage
}

func (l link) check(t *testing.T, source string) {
	t.Helper()
	text, err := fs.ReadFile(tree, l.file)
	if err != nil {
		t.Errorf("%s: %v", source, err)
	} else if l.anchor != "" && !slices.Contains(anchors(string(text)), l.anchor) {
		t.Errorf("%s: %s has no heading #%s", source, l.file, l.anchor)
	}
}

// linksOn returns the links of a page, except those to the web.
func linksOn(t *testing.T, page string) (links []link) {
	for _, m := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(read(t, page), ""), -1) {
		file, anchor := m[1], m[2]
		if file == "" {
			file = path.Base(page)
		}
		if !strings.Contains(file, "://") {
			links = append(links, link{path.Join(path.Dir(page), file), anchor})
		}
	}
	return links
}

// anchors returns the names that GitHub gives to the headings of a page.
func anchors(text string) (names []string) {
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		name := notInAnchor.ReplaceAllString(strings.ReplaceAll(strings.ToLower(m[1]), " ", "-"), "")
		earlier := seen[name]
		seen[name]++
		if earlier > 0 {
			name += "-" + strconv.Itoa(earlier)
		}
		names = append(names, name)
	}
	return names
}

func pages(t *testing.T) []string {
	return filesBelow(t, "README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "docs")
}

// filesBelow lists the files that the patterns match, including everything in a matching directory.
func filesBelow(t *testing.T, patterns ...string) (files []string) {
	for _, pattern := range patterns {
		roots, _ := fs.Glob(tree, path.Clean(pattern)) // a malformed pattern matches nothing
		if len(roots) == 0 {
			t.Fatalf("nothing matches %s", pattern)
		}
		for _, root := range roots {
			err := fs.WalkDir(tree, root, func(name string, entry fs.DirEntry, err error) error {
				if err == nil && entry.Type().IsRegular() {
					files = append(files, name)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return files
}

func read(t *testing.T, file string) string {
	text, err := fs.ReadFile(tree, file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
