# What a release is made of. See docs/development/releasing.md. `make snapshot` tries it.
# The release, the image and the formula go to the owner of GITHUB_REPOSITORY.
version: 2
project_name: dlock

# If a commit is tagged both v1.2.3-rc.1 and v1.2.3, publish the final release.
git:
  prerelease_suffix: "-"

before:
  hooks:
    - ./tools/compress-man
    - ./tools/licenses

builds:
  - env: [CGO_ENABLED=0]
    goos: [linux, darwin, freebsd]
    goarch: [amd64, arm64, arm]
    goarm: ["7"]
    ignore:
      - {goos: darwin, goarch: arm}
    flags: [-trimpath]
    ldflags: ["-s -w -X github.com/dlock/dlock/cmd.release={{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - formats: [tar.gz]
    wrap_in_directory: true
    builds_info: {mode: 0755, owner: root, group: root, mtime: "{{ .CommitDate }}"}
    files:
      - {src: "man/*.1", info: &archived {mode: 0644, owner: root, group: root, mtime: "{{ .CommitDate }}"}}
      - {src: "completions/*", info: *archived}
      - {src: README.md, info: *archived}
      - {src: CHANGELOG.md, info: *archived}
      - {src: CONTRIBUTING.md, info: *archived}
      - {src: SECURITY.md, info: *archived}
      - {src: lock/example_test.go, info: *archived}
      - {src: docs, info: *archived}
      - {src: LICENSE, info: *archived}
      - {src: .bin/licenses.txt, dst: licenses.txt, info: *archived}

# tools/nfpm makes the same packages of this, for the tests.
nfpms:
  - package_name: dlock
    file_name_template: "{{ .ConventionalFileName }}"
    formats: [deb, rpm, apk]
    bindir: /usr/bin
    section: admin
    priority: optional
    vendor: dlock
    maintainer: The dlock authors <dlock@users.noreply.github.com>
    homepage: https://github.com/dlock/dlock
    license: Apache-2.0
    description: |-
      run a command under a named lock
      dlock runs a command while it holds a named lock, so that a cron job, a script
      or a CI job never runs twice at once, on one machine or on many.
    mtime: "{{ .CommitDate }}"
    rpm: {buildhost: dlock} # and not the name of whoever builds it
    contents: # each has a mode, since it would otherwise depend on the builder's umask
      - {src: ".bin/man/*.1.gz", dst: /usr/share/man/man1/, file_info: &packaged {mode: 0644}}
      - {src: completions/dlock.bash, dst: /usr/share/bash-completion/completions/dlock, file_info: *packaged}
      - {src: completions/dlock.fish, dst: /usr/share/fish/vendor_completions.d/dlock.fish, file_info: *packaged}
      - {src: completions/dlock.zsh, dst: /usr/share/zsh/vendor-completions/_dlock, packager: deb, file_info: *packaged}
      - {src: completions/dlock.zsh, dst: /usr/share/zsh/site-functions/_dlock, packager: rpm, file_info: *packaged}
      - {src: completions/dlock.zsh, dst: /usr/share/zsh/site-functions/_dlock, packager: apk, file_info: *packaged}
      - {src: LICENSE, dst: /usr/share/doc/dlock/copyright, file_info: *packaged}
      - {src: .bin/licenses.txt, dst: /usr/share/doc/dlock/licenses.txt, file_info: *packaged}
      - {src: README.md, dst: /usr/share/doc/dlock/README.md, file_info: *packaged}
      - {src: docs, dst: /usr/share/doc/dlock/docs, file_info: *packaged}
      - {src: CHANGELOG.md, dst: /usr/share/doc/dlock/CHANGELOG.md, file_info: *packaged}
      - {src: CONTRIBUTING.md, dst: /usr/share/doc/dlock/CONTRIBUTING.md, file_info: *packaged}
      - {src: SECURITY.md, dst: /usr/share/doc/dlock/SECURITY.md, file_info: *packaged}
      - {src: LICENSE, dst: /usr/share/doc/dlock/LICENSE, file_info: *packaged}
      - {src: lock/example_test.go, dst: /usr/share/doc/dlock/lock/example_test.go, file_info: *packaged}

checksum:
  name_template: checksums.txt

sboms:
  - artifacts: archive # by syft, which has to be there

brews:
  - repository:
      owner: '{{ envOrDefault "GITHUB_REPOSITORY" "dlock/dlock" | dir }}'
      name: homebrew-tap
      token: '{{ .Env.HOMEBREW_TAP_TOKEN }}' # goreleaser accepts no other form
    skip_upload: '{{ if isEnvSet "HOMEBREW_TAP_TOKEN" }}auto{{ else }}true{{ end }}'
    directory: Formula
    homepage: 'https://github.com/{{ envOrDefault "GITHUB_REPOSITORY" "dlock/dlock" }}'
    description: Run a command under a named lock
    license: Apache-2.0
    goarm: "7"
    install: |
      bin.install "dlock"
      man1.install Dir["man/*.1"]
      bash_completion.install "completions/dlock.bash" => "dlock"
      zsh_completion.install "completions/dlock.zsh" => "_dlock"
      fish_completion.install "completions/dlock.fish"
    test: |
      assert_match version.to_s, shell_output("#{bin}/dlock version")
      assert_equal "locked", shell_output("#{bin}/dlock -b file://#{testpath}/locks run test -- echo locked").chomp

dockers_v2:
  - images: ['ghcr.io/{{ envOrDefault "GITHUB_REPOSITORY" "dlock/dlock" | tolower }}']
    tags:
      - "{{ .Version }}"
      - "{{ if not .Prerelease }}{{ .Major }}.{{ .Minor }}{{ end }}"
      - "{{ if not .Prerelease }}latest{{ end }}"
    platforms: [linux/amd64, linux/arm64, linux/arm/v7]
    extra_files: [LICENSE, .bin/licenses.txt]
    labels:
      org.opencontainers.image.source: 'https://github.com/{{ envOrDefault "GITHUB_REPOSITORY" "dlock/dlock" }}'
      org.opencontainers.image.revision: "{{ .FullCommit }}"
      org.opencontainers.image.version: "{{ .Version }}"
      org.opencontainers.image.licenses: Apache-2.0

snapshot:
  version_template: '{{ envOrDefault "SNAPSHOT_VERSION" .Version }}'

release:
  github:
    owner: '{{ envOrDefault "GITHUB_REPOSITORY" "dlock/dlock" | dir }}'
    name: '{{ envOrDefault "GITHUB_REPOSITORY" "dlock/dlock" | base }}'
  prerelease: auto
