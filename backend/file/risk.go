package file

import (
	"fmt"

	"github.com/dlock/dlock/backend"
)

// risk is a reason why the locks in a directory may not exclude all jobs. The zero value means that none is known.
type risk struct{ what, remedy string }

// mountRisk describes a directory on this kind of file system, see unreliableMount.
func mountRisk(dir, kind string) risk {
	return risk{
		what:   fmt.Sprintf("%s is on %s, where two jobs may get the same lock", dir, kind),
		remedy: "use a local disk, a named volume or a lock server" + backend.MovesLocks,
	}
}

// warnOfRisks reports each risk of the lock directory that the user has not accepted.
func (b *Backend) warnOfRisks(mount string) {
	if b.opts.Alert == nil {
		return
	}
	if r := b.opts.homeRisk; r.what != "" {
		b.opts.Alert(r.what + "; " + r.remedy)
	}
	if mount != "" && !b.opts.Network {
		r := mountRisk(b.opts.Dir, mount)
		b.opts.Alert(r.what + "; " + r.remedy + ". To accept the risk instead, use " + acceptingFlag(b.opts.Dir))
	}
}
