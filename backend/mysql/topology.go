package mysql

import (
	"context"
	"fmt"
	"strings"

	"github.com/dlock/dlock/backend"
)

// inCluster reports whether the server is a node of a Galera cluster.
func (s *session) inCluster(ctx context.Context) (bool, error) {
	rows, err := s.query(ctx, "SHOW VARIABLES LIKE 'wsrep_on'")
	return len(rows) > 0 && strings.EqualFold(rows[0].text(1), "ON"), err
}

// refuseClusters returns an error on a Galera cluster. It asks the server once for each process.
func (s *session) refuseClusters(ctx context.Context) error {
	if s.b.noCluster.Load() {
		return nil
	}
	cluster, err := s.inCluster(ctx)
	if cluster {
		return s.b.refuse(backend.ErrUnsupported, "%s is a node of a Galera cluster, where SELECT … FOR UPDATE locks a row on one node only. Use mode=table")
	}
	s.b.noCluster.Store(err == nil)
	return err
}

// refuseReplica returns an error on a read-only server, before a statement that cannot check this itself.
func (s *session) refuseReplica(ctx context.Context) error {
	v, err := s.one(ctx, "SELECT "+writable)
	if err == nil && v.number(0) != 1 {
		return s.b.isReplica()
	}
	return err
}

// isReplica returns the error for a read-only server. A failover may soon make it the primary.
func (b *Backend) isReplica() error {
	return &backend.ServiceError{Msg: fmt.Sprintf(readOnly, b.opts.address()), Kind: backend.ErrUnavailable, Err: errRefused, Unchanged: true}
}
