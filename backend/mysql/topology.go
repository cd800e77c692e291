package mysql

import (
	"context"
	"fmt"

	"github.com/dlock/dlock/backend"
)

// cluster returns the kind of cluster if other servers accept writes too, and otherwise "". They do not see the named locks and
// the row locks of this one.
func (v settings) cluster() string {
	switch {
	case v.on("wsrep_on"):
		return "a Galera cluster"
	case v["group_replication_group_name"] != "" && !v.on("group_replication_single_primary_mode"):
		return "a Group Replication cluster with several primaries"
	}
	return ""
}

// transactionLimit returns how many transactions this process may keep open: a quarter of the server's connections. It returns
// an error on a cluster. It asks the server once for each process.
func (s *session) transactionLimit(ctx context.Context) (int, error) {
	if n := s.b.transactions.Load(); n > 0 {
		return int(n), nil
	}
	v, err := s.variables(ctx, "SESSION")
	if err != nil {
		return 0, err
	}
	if kind := v.cluster(); kind != "" {
		return 0, s.b.refuse(backend.ErrUnsupported, "%s is a node of "+kind+", where mode=pessimistic locks a row on one node only. Use mode=table")
	}
	n := max(dedicatedHolders, v.maxConnections()/4)
	s.b.transactions.Store(int64(n))
	return n, nil
}

// refuseReplica returns an error on a read-only server, before a statement that cannot check this itself.
func (s *session) refuseReplica(ctx context.Context) error {
	isWritable, err := queryRow(ctx, s, decodeBool, "SELECT "+writable)
	if err == nil && !isWritable {
		return s.isReplica()
	}
	return err
}

// leaveReplica notes that the server accepts no writes, so that the next request connects again.
func (s *session) leaveReplica() {
	s.readOnly = true
	s.b.pool.closeIdle()
}

// isReplica returns the error for a read-only server. A failover may soon make it the primary, or move the address.
func (s *session) isReplica() error {
	s.leaveReplica()
	return &backend.ServiceError{Msg: fmt.Sprintf(readOnly, s.b.opts.address()), Kind: backend.ErrUnavailable, Err: errRefused, Unchanged: true}
}

func (s *session) replicationStatus(ctx context.Context) (settings, error) {
	rows, err := s.query(ctx, "SHOW GLOBAL STATUS WHERE Variable_name IN ('Slaves_connected', 'Rpl_semi_sync_master_status', 'Rpl_semi_sync_source_status')")
	return newSettings(rows), err
}

// isSemisynchronous reports whether commits wait for a replica. It needs the result of replicationStatus.
func (v settings) isSemisynchronous() bool {
	return v.on("rpl_semi_sync_master_status") || v.on("rpl_semi_sync_source_status")
}
