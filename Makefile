# make build   the binary, ./dlock; VERSION names a release
# make check   the tests that need nothing but Go, for every save
# make test    the tests with real lock servers; installs what is missing
# make test-kubernetes   the tests with a Kubernetes API server, which takes 16 minutes of processor time to build once
# make full    also the tests that need many other programs, with the race detector and long repetitions
# make torture   processes that compete under faults, for DURATION, over all services or BACKEND, from SEED
# make faults    kills FAULTS dlocks, and lets the server hang as often, for PARALLEL services at a time; prints a table
# make long-run   one command for each service under a lock for DURATION, with restarts of the servers
# make lint    go vet and staticcheck; for the other systems go vet and a build
# make fuzz    each fuzz test for FUZZTIME; what it learns stays in Go's cache
# make package   Debian, RPM and Alpine packages for this machine, of VERSION, in dist/
# make snapshot   all that a release would publish, in dist/, with goreleaser, whose build takes long
# make speed   compares dlock with flock(1) and redislock, on all services or BACKEND, with a queue of WAITERS (10 or 300)

FUZZTIME ?= 30s
DURATION ?= 10m
FAULTS ?= 1000
PARALLEL ?= 1
WAITERS ?= 10
VERSION ?= 0.0.0-dev

# As it is released. Only the race detector needs C.
export CGO_ENABLED = 0

.PHONY: build check test test-kubernetes full torture faults long-run lint fuzz speed consul tests package snapshot

build:
	go build -trimpath -ldflags='-s -w$(if $(filter command,$(origin VERSION)), -X github.com/dlock/dlock/cmd.release=$(VERSION))' -o dlock .

package:
	./tools/package dist $(VERSION)

GORELEASER = go tool -modfile=tools/goreleaser/go.mod goreleaser

# An SBOM needs syft, an image needs Docker: only the release itself makes these.
snapshot:
	$(GORELEASER) check
	$(GORELEASER) release --snapshot --clean --skip=sbom,docker

# Tests in these directories start lock servers, or run dlock as a user would.
WITH_SERVERS = /(backendtest/.*|consul|etcd|mysql|postgres|redis|redlock|s3|tair|zookeeper|testscripts)$$

# These tests make namespaces, which a container may not. "make test" runs them.
WITH_NAMESPACES = ^(TestWithoutListOfProcesses|TestForegroundWithoutProc|TestAsPID1)$$

check:
	go test -skip '$(WITH_NAMESPACES)' $$(go list ./... | grep -vE '$(WITH_SERVERS)')

TESTFLAGS = -p 3 -parallel 8 -timeout 40m

# Consul takes minutes to build, but only once. The packages that need it run last, the longest first.
test:
	./tools/install-deps test
	$(MAKE) -j2 consul tests

consul:
	nice go test -timeout 40m ./backend/backendtest/consultest

LAST = ./testscripts ./backend/consul ./backend/backendtest/torture

tests:
	go test $(TESTFLAGS) $$(go list ./... | grep -vE '/(torture|testscripts|consul)$$') $(LAST)

test-kubernetes:
	./tools/install-deps test
	nice go test -tags kubernetes -timeout 60m ./backend/backendtest/k8stest
	go test -tags kubernetes $(TESTFLAGS) ./backend/kubernetes
	go test -tags kubernetes $(TESTFLAGS) -run Kubernetes ./testscripts
	TORTURE_BACKEND=kubernetes TORTURE_DURATION=1m go test -tags kubernetes -count=1 -run TestTorture ./backend/backendtest/torture

full: consul test-kubernetes
	./tools/install-deps full
	CGO_ENABLED=1 DLOCK_FULL=1 go test -tags full -race -count=1 -timeout 120m ./...
	DLOCK_FULL=1 go test -tags full -count=1 -timeout 120m ./testscripts

torture: consul
	./tools/install-deps test
	DLOCK_FULL=1 TORTURE_DURATION=$(DURATION) TORTURE_SEED=$(SEED) TORTURE_BACKEND='$(BACKEND)' \
		go test $(if $(filter kubernetes,$(BACKEND)),-tags kubernetes) -count=1 -timeout 24h -v ./backend/backendtest/torture

faults: consul
	./tools/install-deps test
	FAULTS=$(FAULTS) TORTURE_BACKEND='$(BACKEND)' go test -tags full,$(filter kubernetes,$(BACKEND)) -run TestFaultTable -count=1 -parallel $(PARALLEL) -timeout 24h -v ./backend/backendtest/torture

long-run: consul
	./tools/install-deps test
	LONG_RUN=$(DURATION) TORTURE_BACKEND='$(BACKEND)' go test -tags full,$(filter kubernetes,$(BACKEND)) -run TestLongRun -count=1 -parallel 20 -timeout 24h -v ./backend/backendtest/torture

lint:
	go vet ./...
	go vet -tags full,kubernetes ./testscripts ./backend/kubernetes ./backend/backendtest/torture
	for os in darwin freebsd; do \
		GOOS=$$os go vet ./... && GOOS=$$os go build -ldflags='-s -w' -o dist/$$os/dlock . || exit; done
	go tool -modfile=tools/go.mod staticcheck ./...
	go vet -C tools/nfpm .
	@test -z "$$(gofmt -l .)" || { gofmt -l .; echo 'gofmt would change these files'; exit 1; }

fuzz:
	./tools/fuzz $(FUZZTIME)

speed: consul
	./tools/install-deps test
	go test -run '^$$' -bench 'Start/$(BACKEND)' -benchtime 200x ./testscripts
	go test -run '^$$' -bench 'HandOver/$(BACKEND)/waiters=$(WAITERS)' -benchtime 5x ./testscripts
	go test -C testscripts/peers -run '^$$' -bench Uncontended -count 3
