name: Pull request

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: ${{ matrix.steps }} (Node.js ${{ matrix.node }})
    runs-on: ubuntu-24.04
    # Debian provides etcd 3.5. The tests create namespaces and mounts.
    container:
      image: golang:1-bookworm
      options: --privileged --init
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include:
          - { node: "20", steps: tests }
          - { node: "26", steps: tests }
          - { node: "26", steps: runbooks }
          - { node: "26", steps: checks raft-traces differential simulator mutations }
          - { node: "26", steps: upgrade }
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade suite builds the previous release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/ci
        with:
          node-version: ${{ matrix.node }}
          steps: ${{ matrix.steps }}
