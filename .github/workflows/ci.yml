# All checks are in `.ci/run`, so a workstation runs the same ones.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch: # Runs `.ci/run all`, for a release.

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      # The steps install Debian's packages as root.
      image: rust:1.95-bookworm
      # `quorate torture` makes network namespaces, and the tests of `lease run` need a process 1 that reaps orphans.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The comparisons with a release need its commit.
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install what .ci/run expects
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          rustup toolchain install nightly --profile minimal
          apt-get update -qq
          apt-get install -y -qq python3-pip python3-venv
      - run: .ci/run ${{ github.event_name == 'workflow_dispatch' && 'all' || '' }}
