# make build            the binary, ./dlock; its version names the commit, or VERSION
# make package          Debian, RPM and Alpine packages for this machine, in dist/
# make snapshot         all that a release would publish, in dist/, with goreleaser, whose build takes long
# make release          publishes the tag that is checked out; the GitHub workflow runs it
# make check            go test ./...: the tests that need nothing but Go
# make test             the tests with real lock servers, of all services or BACKEND; installs the Debian packages that are missing
# make lint             go vet and staticcheck, builds for the other systems, and the Go API against each release
# make vulnerabilities  govulncheck; needs the internet, or a copy of its database in VULNDB
# make test-kubernetes  the tests with a Kubernetes API server; needs micromamba
# make test-upgrade     today's dlock beside every release, on all services or BACKEND; needs the git history and micromamba
# make test-versions    the conformance suite on all servers of tools/servers.txt, or on SERVERS; needs micromamba
# make test-systemd     the units of docs/systemd.md under real systemd, on an emulated host; needs root once
# make test-containers  the recipes for Docker and Kubernetes under a real engine and kubelet; needs root, cgroup v1 and micromamba
# make test-macos       the tests of processes, terminals and file locks that need no tool of Linux
# make full             also the tests that need many other programs, with the race detector and long repetitions;
#                       runs the parts that have not passed on this tree, or PARTS
# make full-parts       lists these parts
# make torture          no overlap and no needless stop under faults, for DURATION, over all services or BACKEND, from SEED
# make sweep            one fault at each request of dlock, on all swept services or BACKEND; RUN and SAMPLE choose points
# make faults           kills FAULTS dlocks, and lets the server hang as often, for PARALLEL services at a time
# make long-run         one command for each service under a lock for DURATION, with restarts of the servers
# make fuzz             each fuzz test for FUZZTIME; what it learns stays in Go's cache
# make speed            dlock beside each service's own tool, on all services or BACKEND, with ROUNDS hand-overs
# make speed-queue      the hand-over in a queue of WAITERS (10 or 300), beside flock(1)
# make speed-crowd      turns per second of 10 to 1,000 goroutines on one lock, and the cost of joining a queue on files
# make speed-outage     the longest outage that a job survives, and the time from kill -9 to the next holder
# make speed-inspect    time, requests and memory of dlock inspect for NAMES locks
# make speed-fleet      reads and writes of 1, 3 and 20 hosts on S3 and etcd; AGAINST names another dlock to compare with
# make record-release   stores samples and the interface of a commit that is new in testscripts/upgrade/releases.txt

FUZZTIME ?= 30s
DURATION ?= 10m
FAULTS ?= 1000
PARALLEL ?= 1
WAITERS ?= 10
SAMPLE ?= 1
ROUNDS ?= 7
NAMES ?= 10000
VERSION = $(shell ./tools/version)

# As it is released. Only the race detector needs C.
export CGO_ENABLED = 0

# Tests that need more than Go run too, and fail if a server is missing.
export DLOCK_INTEGRATION = 1

# With the same flags, tests and builds share their compiled packages.
export GOFLAGS := -trimpath $(GOFLAGS)

.PHONY: build package snapshot release lint vulnerabilities
.PHONY: check test servers test-kubernetes test-upgrade test-versions test-systemd test-containers record-release
.PHONY: full full-parts test-macos
.PHONY: torture torture-exclusion torture-survival sweep faults long-run fuzz speed speed-queue speed-crowd speed-inspect speed-outage speed-fleet

build:
	go build -ldflags='-s -w -X github.com/dlock/dlock/cmd.release=$(VERSION)' -o dlock .

package:
	./tools/package dist $(VERSION)

GORELEASER = go tool -modfile=tools/goreleaser/go.mod goreleaser

# An SBOM needs syft, an image needs Docker: only the release itself makes these.
snapshot:
	$(GORELEASER) check
	SNAPSHOT_VERSION=$(VERSION) $(GORELEASER) release --snapshot --clean --skip=sbom,docker

release:
	mkdir -p .bin
	./tools/release-notes v$(VERSION) >.bin/notes.md
	$(GORELEASER) release --clean --release-notes .bin/notes.md

# "make lint" runs go vet. Most tests wait for leases, so more of them run at once than there are CPUs.
TESTFLAGS = -vet=off -p 4 -parallel 8 -timeout 40m

# The slowest package starts first.
check:
	./tools/compile-tests ./...
	DLOCK_INTEGRATION= go test $(TESTFLAGS) ./testscripts ./...

# tools/suite divides the tests into parts, and installs and builds what these need.
test: export TMPDIR ?= $(shell ./tools/test-tmpdir)
test:
	go run ./tools/suite $(if $(SERIAL),-serial) test $(BACKEND)
	@[ "$$(id -u)" = 0 ] || [ -n '$(BACKEND)' ] || ./tools/root-tests

test-kubernetes:
	$(MAKE) test BACKEND=kubernetes

full:
	go run ./tools/suite full $(PARTS)

full-parts:
	@go run ./tools/suite -list full

# Consul and the S3 server are built from their source. That takes minutes, but only once.
servers:
	./tools/install-deps test
	go test -vet=off -count=1 -timeout 40m -run '^TestProgram$$' ./backend/backendtest/consultest ./backend/backendtest/s3test

KUBERNETES = ./tools/with-server kubernetes-1.34
IF_KUBERNETES = $(if $(filter kubernetes,$(BACKEND)),$(KUBERNETES))

# A pattern for the subtests that BACKEND names.
SERVICES = $(if $(BACKEND),^($(shell echo $(BACKEND) | tr ' ' '|'))$$)

test-upgrade: servers
	$(if $(BACKEND),$(IF_KUBERNETES),$(KUBERNETES)) \
		go test -tags kubernetes $(TESTFLAGS) -count=1 -run '/$(SERVICES)' ./testscripts/upgrade -all

record-release: servers
	$(KUBERNETES) go test -tags kubernetes $(TESTFLAGS) -count=1 -run '//sample' ./testscripts/upgrade -record
	./tools/check-api

test-versions:
	./tools/install-deps test
	./tools/test-versions $(SERVERS)

test-systemd:
	./tools/install-deps test-systemd
	GOOS=linux GOARCH=amd64 go build -ldflags='-s -w' -o dist/guest/dlock .
	cd testscripts/systemd && ./guest ../../dist/guest/dlock checks.sh helpers.sh ../../docs/systemd.md

test-containers: build
	./tools/install-deps test-containers
	go test $(TESTFLAGS) -count=1 -tags containers \
		-exec '"$(CURDIR)/testscripts/containers/host" "$(CURDIR)/dlock"' -run '$(RUN)' ./testscripts/containers

test-macos:
	DLOCK_INTEGRATION= go test ./internal/proc ./internal/locks/keeper ./internal/locks/owner ./cmd/internal/job/background
	DLOCK_INTEGRATION= go test -run '^(TestConformance|TestSteps.*)$$' ./backend/file ./testscripts

TORTURE = DLOCK_FULL=1 TORTURE_DURATION=$(DURATION) TORTURE_SEED=$(SEED) TORTURE_BACKEND='$(BACKEND)' $(IF_KUBERNETES) \
	go test -vet=off -tags full,$(filter kubernetes,$(BACKEND)) -count=1 -timeout 24h -v ./backend/backendtest/torture

# Survival mostly waits, so it runs beside the rest.
torture: servers
	$(MAKE) -j2 --keep-going --output-sync torture-exclusion torture-survival

torture-exclusion:
	$(TORTURE) -run '^(TestControls|TestTorture)$$'

torture-survival:
	$(TORTURE) -run '^TestSurvival'

# Inside the package's directory, go test prints each finding at once.
sweep: export TMPDIR ?= $(shell ./tools/test-tmpdir)
sweep: servers
	go test -C testscripts/sweep -vet=off -tags full -timeout 6h -run 'TestEachRequest//$(value RUN)' \
		-backends '$(BACKEND)' -sample $(SAMPLE) -dlock '$(abspath $(DLOCK))'

faults: servers
	FAULTS=$(FAULTS) $(TORTURE) -run TestFaultTable -parallel $(PARALLEL)

long-run: servers
	LONG_RUN=$(DURATION) $(TORTURE) -run TestLongRun -parallel 20

lint:
	go vet ./...
	go vet -tags full,kubernetes,versions,containers ./...
	for os in darwin freebsd; do \
		GOOS=$$os go vet ./... && GOOS=$$os go build -ldflags='-s -w' -o dist/$$os/dlock . || exit; done
	go tool -modfile=tools/lint/go.mod staticcheck ./...
	./tools/check-api
	go vet -C tools/nfpm .
	@test -z "$$(gofmt -l .)" || { gofmt -l .; echo 'gofmt would change these files'; exit 1; }

vulnerabilities:
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(if $(VULNDB),-db $(VULNDB)) ./...

fuzz:
	./tools/fuzz $(FUZZTIME)

BENCH = go test -vet=off -timeout 2h -run '^$$'

speed:
	./tools/install-deps speed
	$(BENCH) -bench 'Speed/$(SERVICES)' -benchtime 1x ./testscripts -rounds $(ROUNDS) -against '$(abspath $(AGAINST))'
	$(if $(filter redis,$(or $(BACKEND),redis)),cd testscripts/peers && $(BENCH) -bench Uncontended -count 3)
	$(if $(filter file,$(or $(BACKEND),file)),$(BENCH) -bench Files -benchtime 30x ./testscripts)

speed-queue:
	./tools/install-deps speed
	$(BENCH) -bench 'Queue/$(SERVICES)/waiters=$(WAITERS)' -benchtime 5x ./testscripts

speed-crowd:
	./tools/install-deps speed
	$(IF_KUBERNETES) $(BENCH) -tags '$(filter kubernetes,$(BACKEND))' -bench 'Crowd/$(SERVICES)' -benchtime 1x ./testscripts
	$(if $(filter file,$(or $(BACKEND),file)),$(BENCH) -bench JoinFileQueue -benchtime 30x ./testscripts)

speed-outage:
	./tools/install-deps speed
	$(IF_KUBERNETES) go test -vet=off -tags full,$(filter kubernetes,$(BACKEND)) -count=1 -v -run 'TestOutageAndCrash/$(SERVICES)' ./testscripts -survival

speed-fleet:
	./tools/install-deps speed
	$(BENCH) -bench 'Fleet/$(SERVICES)' -benchtime 1x ./testscripts -against '$(abspath $(AGAINST))'

speed-inspect:
	./tools/install-deps speed
	$(BENCH) -bench 'Inspect/$(SERVICES)' -benchtime 1x ./testscripts -names $(NAMES)
