package consul

import (
	"crypto/tls"
	"fmt"
	"os"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/internal/inflight"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/workdir"
)

// rereadCertificates changes nothing else. A new client would also take its agent, namespace and token from the environment
// again, which a Go program may have changed.
func (c *client) rereadCertificates(limiter *inflight.Limiter) {
	if !c.encrypted {
		return
	}
	config, err := readCertificates(c.tlsFiles)
	if err != nil { // somebody may be writing the files
		return
	}
	pool := c.transport.Load().watchers.Clone()
	pool.TLSClientConfig = config
	c.transport.use(pool, limiter)
}

func readCertificates(files api.TLSConfig) (*tls.Config, error) {
	for _, file := range []*string{&files.CAFile, &files.CAPath, &files.CertFile, &files.KeyFile} {
		*file = workdir.Resolve(*file)
		if info, err := os.Stat(*file); err == nil && info.Size() > limited.ConfigFile {
			return nil, fmt.Errorf("%s is %w", *file, limited.TooLarge(limited.ConfigFile))
		}
	}
	return api.SetupTLSConfig(&files)
}
