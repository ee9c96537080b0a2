name: tools
description: Installs the Dockerfile's Rust, and micromamba, with which the scripts install SeaweedFS and other programs.

runs:
  using: composite
  steps:
    # The runner's own Rust changes, and a new lint would then fail a release.
    - shell: bash
      run: |
        version=$(sed -n 's/^ARG RUST_VERSION=//p' Dockerfile)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
        rustup default "$version"
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
        post-cleanup: none
