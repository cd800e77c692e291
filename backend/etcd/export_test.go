//go:build testall

package etcd

const (
	BatchSize = batchSize
	PageSize  = pageSize
)
