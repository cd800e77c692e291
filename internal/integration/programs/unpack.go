package programs

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlock/dlock/internal/integration/cache"
)

// Unpack puts the bundles that aren't available yet into the cache, and names each one on progress. A bundle appears there
// completely or not at all, and a second process waits for the first.
func Unpack(bundles []Bundle, progress io.Writer) error {
	work := filepath.Join(CacheDir(), "apt", "work")
	unlock, err := cache.Lock(work)
	if err != nil {
		return err
	}
	defer unlock()
	missing := slices.DeleteFunc(slices.Clone(bundles), Bundle.Available)
	if len(missing) == 0 {
		return nil
	}
	if err := os.RemoveAll(work); err != nil { // left by a process that was killed
		return err
	}
	defer os.RemoveAll(work)
	source, err := newApt(work)
	if err != nil {
		return err
	}
	for _, b := range missing {
		fmt.Fprintln(progress, " ", strings.Join(b.Packages, " "))
		if err := b.unpack(source); err != nil {
			return fmt.Errorf("unpacking %s: %w", b.Packages[0], err)
		}
	}
	return nil
}

func (b Bundle) unpack(source apt) error {
	archives, err := source.download(b.Packages)
	if err != nil {
		return err
	}
	dir := filepath.Join(source.dir, "bundle")
	if err := os.MkdirAll(filepath.Join(dir, wrapperDir), 0o755); err != nil {
		return err
	}
	root := filepath.Join(dir, rootDir)
	for _, archive := range archives {
		if _, err := output(exec.Command("dpkg-deb", "--extract", archive, root)); err != nil {
			return err
		}
	}
	if err := isolate(root); err != nil {
		return err
	}
	for _, p := range b.programs {
		if err := p.writeWrapper(dir); err != nil {
			return err
		}
	}
	return os.Rename(dir, b.dir())
}

// isolate points absolute links at the files below root. It also clears set-ID bits, since the cache gets no security updates.
func isolate(root string) error {
	return filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		switch {
		case err != nil:
			return err
		case info.Mode()&fs.ModeSymlink != 0:
			return redirectLink(root, path)
		case info.Mode()&(fs.ModeSetuid|fs.ModeSetgid) != 0:
			return os.Chmod(path, info.Mode().Perm())
		}
		return nil
	})
}

func redirectLink(root, link string) error {
	target, err := os.Readlink(link)
	if err != nil || !filepath.IsAbs(target) {
		return err
	}
	relative, err := filepath.Rel(filepath.Dir(link), filepath.Join(root, target))
	if err != nil {
		return err
	}
	if err := os.Remove(link); err != nil {
		return err
	}
	return os.Symlink(relative, link)
}

const wrapper = `#!/bin/sh
root=${0%%/*}/../` + rootDir + `
export LD_LIBRARY_PATH="$root/usr/lib"
for dir in "$root"/lib/*-linux-* "$root"/usr/lib/*-linux-*; do LD_LIBRARY_PATH=$dir:$LD_LIBRARY_PATH; done
exec "$root/%s" "$@" %s
`

// writeWrapper writes the script that starts the program with the libraries of the bundle in dir.
func (p program) writeWrapper(dir string) error {
	patterns := []string{p.path}
	if p.path == "" {
		patterns = []string{"usr/*bin/" + p.name, "*bin/" + p.name}
	}
	path, err := firstMatch(filepath.Join(dir, rootDir), patterns...)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, wrapperDir, p.name), fmt.Appendf(nil, wrapper, path, p.args), 0o755)
}

// firstMatch returns the relative path of a file in dir.
func firstMatch(dir string, patterns ...string) (string, error) {
	for _, pattern := range patterns {
		if found, _ := fs.Glob(os.DirFS(dir), pattern); len(found) > 0 {
			return found[0], nil
		}
	}
	return "", fmt.Errorf("the download has no %s", patterns[0])
}
