# Runs the checks of `.ci/run --all` as parallel jobs.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm run check
          - npm test
          - npm run test:system -- --shard 1/4
          - npm run test:system -- --shard 2/4
          - npm run test:system -- --shard 3/4
          - npm run test:system -- --shard 4/4
          - npm run upgrade
    # .ci/run installs Debian's packages. The tests need root and --privileged for mounts and network namespaces,
    # --init to reap the children of killed processes, and shared memory for temporary databases.
    container:
      image: node:24-bookworm
      options: --privileged --init --shm-size=4g
    defaults:
      run:
        shell: bash
    env:
      NO_COLOR: "1"
    steps:
      - uses: actions/checkout@v6
        with:
          # The upgrade tests check out earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: Own the checkout, because git refuses the repository of another user
        run: chown -R root:root .
      - if: contains(matrix.command, 'test')
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: contains(matrix.command, 'test')
        name: Install the programs that the tests start
        run: |
          .ci/run --install-programs /opt/programs
          # A link keeps the dependencies of SeaweedFS off the PATH, where they could hide Debian's programs.
          ln -s /opt/programs/bin/weed /usr/local/bin/weed
      - run: npm ci --no-audit --no-fund
      - run: ${{ matrix.command }}
      - if: ${{ !cancelled() && contains(matrix.command, 'test') }}
        name: Keep the table of times
        uses: actions/upload-artifact@v6
        with:
          name: times-${{ strategy.job-index }}
          path: .tap/times-*.txt
          include-hidden-files: true
          overwrite: true
