name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade suites build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/tools
        with:
          cache: full
      - run: .github/as-root .ci/run full

  # The steps `kube` and `secured-kube` need a Kubernetes cluster, which a runner lacks.
  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: .github/as-root .ci/run docker environments testcontainers

  # Only a real processor shows faults of memory ordering.
  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
        with:
          cache: processors
      - run: .ci/run processors

  # It gates nothing. The log names each seed that has failed.
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    continue-on-error: true
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # a test reads the history
          persist-credentials: false
      - uses: ./.github/actions/tools
        with:
          cache: soak
      - run: .github/as-root .ci/run soak

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade suites build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: .ci/tool cargo-deny cargo deny check advisories
