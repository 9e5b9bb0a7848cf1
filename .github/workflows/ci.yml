---
# docs/development/releasing.md says what these jobs need.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  ci:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests need Debian's packages, and boot containers on loop devices and overlays, which need a real file system.
    container: &debian
      image: debian:12
      options: --privileged --init
      volumes: [/dev:/dev, /tmp, /var/tmp]
    steps:
      # Without git, the checkout is an archive without history. Its folder belongs to the runner's user, not to root.
      - &git
        name: Install git
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - &checkout
        uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/run

  shard:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: *debian
    strategy:
      fail-fast: false
      matrix:
        name:
          - agent-upgrade
          - servers
          - packages
          - collection
          - balancer
          - lab
          - managers
          - browser
          - virtual-machines
          - diagnosis
          - upgrades
          - postgres
          - seeds
          - roles
          - molecule-agent
          - molecule-cluster
          - molecule-plane
          - molecule-patch
          - applications
          - releases
          - rehearsals
          - join
          - debian-13-clusters
          - debian-13
          - apt
          - assistant
          - interfaces
          - fleet
          - simulator
          - api
          - storages
          - vm-kernel
          - ansible-manual
          - kernel-trial
          - automation
          - downgrades
          - other-downgrades
          - regressions
          - upkeep
    steps:
      - *git
      - *checkout
      # The lab gets a current Compose with it.
      - if: matrix.name == 'applications'
        uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: ./run test shard ${{ matrix.name }}

  full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container: *debian
    steps:
      - *git
      - *checkout
      # ./run installs Ollama with it.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: ./run test full
