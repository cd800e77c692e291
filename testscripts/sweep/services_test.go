//go:build full && linux

package sweep

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/s3test"
	"github.com/dlock/dlock/testkit/zktest"
)

// service is a running lock service.
type service struct {
	url    string
	faulty []string // the addresses in url whose connections meet the fault
}

var services = map[string]func(*testing.T) service{
	"consul": func(t *testing.T) service {
		s := consultest.Start(t)
		return service{s.URL() + "/x", []string{s.Addr()}}
	},
	"etcd": func(t *testing.T) service {
		s := etcdtest.Start(t)
		return service{s.URL(), []string{s.Addr()}}
	},
	"mysql": func(t *testing.T) service {
		s := mysqltest.Start(t)
		return service{s.URL("d"), []string{s.Addr()}}
	},
	"postgres": func(t *testing.T) service {
		s := postgrestest.Start(t)
		return service{s.URL("d"), []string{s.Addr()}}
	},
	"redis": func(t *testing.T) service {
		s := redistest.Start(t)
		return service{s.URL(), []string{s.Addr()}}
	},
	"redlock":          func(t *testing.T) service { return redlock(t, 1) },
	"redlock-majority": func(t *testing.T) service { return redlock(t, 2) },
	"s3": func(t *testing.T) service {
		s := s3test.Start(t)
		return service{s.URL("x"), []string{s.Addr()}}
	},
	"zookeeper": func(t *testing.T) service {
		s := zktest.Start(t)
		return service{s.URL(), []string{s.Addr()}}
	},
}

func redlock(t *testing.T, faulty int) service {
	var addrs []string
	for range 3 {
		addrs = append(addrs, redistest.Start(t).Addr())
	}
	return service{"redlock://" + strings.Join(addrs, ","), addrs[:faulty]}
}

func chosenServices(t *testing.T) []string {
	all, chosen := slices.Sorted(maps.Keys(services)), strings.Fields(*backends)
	for _, name := range chosen {
		if services[name] == nil {
			t.Fatalf("cannot sweep %q: use one of %s", name, strings.Join(all, ", "))
		}
	}
	if len(chosen) == 0 {
		return all
	}
	return chosen
}
