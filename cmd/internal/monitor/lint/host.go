package lint

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/dlock/dlock/internal/text"
)

var (
	// activeFile matches the names in cron.d that every cron reads.
	activeFile = lazyRegexp(`^[\w-]+$`)
	// setAside matches the names of backups and of files that were switched off on purpose.
	setAside = lazyRegexp(`^[.#]|~$|\.(bak|backup|old|orig|save|disabled|off|swp|(dpkg-|ucf-|rpm)\w+)$`)
)

// CronIsBusyBox reports whether this host's crontab program is BusyBox. On Alpine, it links to the helper bbsuid.
func CronIsBusyBox() bool {
	crontab, err := exec.LookPath("crontab")
	if err != nil {
		return false
	}
	target, _ := filepath.EvalSymlinks(crontab)
	if name := filepath.Base(target); isBusyBox(name) || name == "bbsuid" {
		return true
	}
	busybox, _ := exec.LookPath("busybox")
	a, errA := os.Stat(crontab)
	b, errB := os.Stat(busybox)
	return errA == nil && errB == nil && os.SameFile(a, b) // container images use hard links
}

// ifWanted begins a hint that makes cron read a file. That starts all its jobs, even if someone has disabled them on purpose.
const ifWanted = "if all its jobs should run: "

// whyUnread returns the warning for the dlock lines of a file in Etc that cron doesn't read, if this is one.
func (h Host) whyUnread(path string) Problem {
	switch {
	case CronIsBusyBox():
		return Problem{Text: "BusyBox's crond doesn't read this file", Hint: "move the line into its user's crontab, without the user column: sudo crontab -u USER -e"}
	case !activeFile().MatchString(filepath.Base(path)):
		return Problem{Text: "Debian's cron ignores this file because of its name, so the line is not checked", Hint: ifWanted + "rename the file, with only letters, digits, - and _"}
	}
	return Problem{}
}

// whyUnsafe returns the warning for a file in Etc that cron distrusts, if this is one. The owner of Etc counts as root.
func (h Host) whyUnsafe(path string, s system) Problem {
	const (
		writableByOthers = 0o022
		executable       = 0o111
		ignored          = ", so cron ignores it"
	)
	file, err := os.Stat(path)
	link, linkErr := os.Lstat(path)
	etc, etcErr := os.Stat(h.Etc)
	quoted := text.Safe(text.ShellQuote(path))
	switch {
	case err != nil, linkErr != nil, etcErr != nil:
	case ownerOf(file) != ownerOf(etc):
		return Problem{Text: "the file doesn't belong to root" + ignored, Hint: ifWanted + "sudo chown root " + quoted}
	case ownerOf(link) != ownerOf(etc):
		return Problem{Text: "the link doesn't belong to root" + ignored, Hint: ifWanted + "sudo chown -h root " + quoted}
	case file.Mode()&executable != 0 && !s.isDebian && !CronIsBusyBox():
		return Problem{Text: "the file is executable, so cronie ignores it", Hint: ifWanted + "sudo chmod a-x,go-w " + quoted}
	case file.Mode()&writableByOthers != 0:
		return Problem{Text: "users other than root may write the file" + ignored, Hint: ifWanted + "sudo chmod go-w " + quoted}
	case file.Sys().(*syscall.Stat_t).Nlink > 1:
		return Problem{Text: "the file has another hard link" + ignored, Hint: ifWanted + "replace it with a copy"}
	}
	return Problem{}
}

func ownerOf(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Uid }
