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
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        # The timeouts of a job's parts leave 15 of its 55 minutes for the setup.
        run: |
          parts=$(bash .ci/jobs default 40)
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.parts }}
    needs: list
    runs-on: ubuntu-24.04
    # Debian provides etcd 3.5. The tests create namespaces and mounts.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    timeout-minutes: 55
    strategy:
      fail-fast: false
      matrix:
        parts: ${{ fromJSON(needs.list.outputs.parts) }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade suite builds the previous release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/ci
        with:
          steps: ${{ matrix.parts }}
