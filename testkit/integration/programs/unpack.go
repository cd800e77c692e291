package programs

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/dlock/dlock/testkit/integration/cache"
)

// Unpacker puts bundles into the cache. From its first download until Close, it makes other processes wait.
type Unpacker struct {
	Progress io.Writer // gets the name of each download

	unlock func() // nil until the cache is locked
	source *apt   // nil until the package lists are fetched
}

func workDir() string { return filepath.Join(CacheDir(), "apt", "work") }

// Unpack makes a bundle available. It appears in the cache completely or not at all. The first line of an error sums it up.
func (u *Unpacker) Unpack(b Bundle) (err error) {
	if b.Available() {
		return nil
	}
	if _, err := exec.LookPath("apt-get"); err != nil {
		return fmt.Errorf("there is no apt to download %s", strings.Join(b.Names(), ", "))
	}
	if u.unlock == nil {
		if u.unlock, err = cache.Lock(workDir()); err != nil {
			return err
		}
	}
	if b.unpacked() { // by the process that we have waited for
		return nil
	}
	if u.source == nil {
		fmt.Fprintf(u.Progress, "Downloading the missing programs into %s. Nothing gets installed.\n", CacheDir())
		if u.source, err = newApt(workDir()); err != nil {
			return err
		}
	}
	fmt.Fprintln(u.Progress, " ", strings.Join(b.Packages, " "))
	return b.unpack(u.source)
}

// Close removes the downloads.
func (u *Unpacker) Close() {
	if u.unlock != nil {
		_ = os.RemoveAll(workDir()) // the next download tries again
		u.unlock()
	}
}

func (b Bundle) unpack(source *apt) error {
	archives, err := source.download(b.Packages)
	if err != nil {
		return err
	}
	dir := filepath.Join(source.dir, "bundle")
	defer os.RemoveAll(dir) // after a failure, the next bundle must not inherit these files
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
