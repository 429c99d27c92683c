name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      matrix:
        node: [20, 24]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: ${{ matrix.node }}
      - run: npm cit
      - run: npm run check
      - run: npm run test:package
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    container:
      # The installers of tests/extended need root on Debian.
      image: node:20-bookworm
      # The tests mount FUSE and loop devices, make namespaces, and keep disk images in /dev/shm.
      # --init reaps the daemons that they kill.
      options: --privileged --init --shm-size 2g
    steps:
      - uses: actions/checkout@v6
        with:
          # The tests of upgrades build earlier releases from their commits.
          fetch-depth: 0
      - name: Let root use the checkout, which belongs to the runner's user
        run: chown --recursive root:root "$GITHUB_WORKSPACE" "$HOME"
      - name: Install what the installers take for granted
        run: apt-get update && apt-get install --yes --no-install-recommends python3-venv python3-pip
      - run: .ci/run
