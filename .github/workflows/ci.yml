name: ci
on:
  push:
    branches: ['**']
  pull_request:
  workflow_call: # by a release
permissions:
  contents: read
env:
  ALL_SERVICES: '1' # a lock service that can't be tested is a failure
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-all, full, test-upgrade, test-versions]
    runs-on: ubuntu-latest
    container:
      image: debian:bookworm
      # The tests create namespaces, wait until orphans are reaped, and keep their servers' data in memory.
      options: --privileged --init --shm-size=4g
    timeout-minutes: 180
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make sudo
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build earlier releases
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: ./.github/actions/go
      - uses: actions/cache@v5
        with:
          path: ~/.cache/dlock-test # Consul, the S3 server and earlier releases, which take minutes to build
          key: dlock-test-${{ matrix.target }}-${{ hashFiles('testscripts/servers/*/go.sum', 'testscripts/upgrade/releases.txt') }}
      # The checkout belongs to the host's user, and the tests are root: Git would refuse to tell the version.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install ${{ matrix.target }} # nothing for "make test"
      - run: make ${{ matrix.target }}
  ordinary-user: # the README's two commands, on a machine that has MySQL and denies user namespaces
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/go
      - run: test "$(id -u)" != 0
      - run: make build && ./dlock run demo -- echo 'I have the lock'
      - run: setpriv --no-new-privs make test # so that sudo would fail
  container: # the same commands as root in an unprivileged container, which lacks capabilities such as CAP_SYS_PTRACE
    runs-on: ubuntu-latest
    container:
      image: golang:1.26
      options: --init # GitHub's process 1 reaps no orphans
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make build && ./dlock run demo -- echo 'I have the lock'
      - run: make test
  go-alone:
    strategy:
      fail-fast: false
      matrix:
        target: [check, lint, snapshot]
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/go
      - run: make ${{ matrix.target }}
  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    continue-on-error: true # until it has passed once, it must not block a release
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/go
      - run: make test-macos
  vulnerabilities:
    uses: ./.github/workflows/vulnerabilities.yml
