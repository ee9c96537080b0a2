name: tools
description: Installs the Dockerfile's Rust, Go, and micromamba, with which the scripts install SeaweedFS and other programs.

runs:
  using: composite
  steps:
    # The runner's own Rust changes, and a new lint would then fail a release.
    - shell: bash
      run: |
        version=$(sed -n 's/^ARG RUST_VERSION=//p' Dockerfile)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
        rustup default "$version"
    - uses: actions/setup-go@v6
      with:
        go-version-file: packaging/training-load/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
        post-cleanup: none
