package cmd

import (
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine"
)

// mentionFcntlLocks explains why a program such as apt finds the file of --path locked, although inspect calls it free.
func (a *app) mentionFcntlLocks(service *engine.Service) {
	if path, ok := service.Backend().(*file.Path); ok {
		for _, holder := range path.FcntlHolders() {
			a.ui.Announce(path.Name(), "%s holds an fcntl(2) lock, which is separate from the flock(2) lock shown here", status.DescribeOwner(holder))
		}
	}
}
