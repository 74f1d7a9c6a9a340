name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

# GitHub keeps only one waiting run in a group, so each push has a group of its own.
concurrency:
  group: ${{ github.event_name }}-${{ github.event_name == 'push' && github.sha || github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  tests:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - "" # The gate.
          - --deep releases
          - --deep upgrades
          - --deep nodes
          - --deep operations
          - --deep programs
          - --deep console
          - --deep simulations
          - --deep bugs
          - --deep settings
          - --deep variants
          - --deep deployment
    # .ci/run installs packages of Debian. Tests of faults need root, mounts, loop devices and ptrace.
    # Some tests keep their data in /dev/shm, which comes from the host with the loop devices.
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests build the released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let git read the checkout, which another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - name: Install micromamba, with which .ci/run installs SeaweedFS, Kubernetes and Compose
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run ${{ matrix.arguments }}

  macos:
    if: github.event_name != 'schedule'
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm test
      - name: The walk through the life of a cluster
        if: ${{ !cancelled() }}
        run: npm run unit -- settings/this-machine

  # The seeds of .ci/run are fixed. Each of these commands draws new ones.
  new-seeds:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        command:
          - sim -- all --minutes 90
          - soak -- faults --minutes 20
          - soak -- keyspaces --minutes 20
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Let git read the checkout, which another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install the programs that cause faults
        if: startsWith(matrix.command, 'soak')
        run: |
          apt-get update -qq
          apt-get install -qq --no-install-recommends e2fsprogs faketime mount procps strace
      - run: npm run ${{ matrix.command }}
