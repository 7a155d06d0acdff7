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
  list:
    runs-on: ubuntu-24.04
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          steps=$(.ci/run --list | awk '$2 == "default" { print $1 }' | jq --raw-input --null-input --compact-output '[inputs]')
          echo "steps=$steps" >>"$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.step }}
    needs: list
    runs-on: ubuntu-24.04
    # Debian provides etcd 3.5. The tests create namespaces and mounts.
    container:
      image: golang:1-bookworm
      options: --privileged --init
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade suite builds the previous release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/ci
        with:
          # The oldest supported version. Most steps install Node.js 26 themselves.
          node-version: "20"
          steps: ${{ matrix.step }}
