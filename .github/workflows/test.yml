name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: Debian ${{ matrix.debian }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        debian: [bookworm, trixie]
    container:
      image: rust:1.100-${{ matrix.debian }}
      # The fault tests create network namespaces and mount file systems.
      options: --privileged --init
    env:
      CCACHE_DIR: /var/cache/ccache
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the toolchain
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          scripts/install-toolchain /opt/toolchain
          echo /opt/toolchain/bin >>"$GITHUB_PATH"
      - uses: actions/cache@v4
        with:
          path: |
            /var/cache/ccache
            ~/.cache/vectron/models
          key: debian-${{ matrix.debian }}-${{ github.sha }}
          restore-keys: debian-${{ matrix.debian }}-
      - run: .ci/run
