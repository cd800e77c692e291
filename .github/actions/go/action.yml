name: go
description: Installs the newest patch release of Go. go.mod names only the oldest one that works.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: 1.26.x
        check-latest: true
        cache-dependency-path: '**/go.sum'
