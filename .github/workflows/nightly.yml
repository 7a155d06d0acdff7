name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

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
        # The timeouts of a job's parts leave 20 of its 300 minutes for the setup.
        run: |
          parts=$(bash .ci/jobs nightly 280)
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.parts }}
    needs: list
    runs-on: ubuntu-24.04
    # Debian provides etcd 3.5. The tests create namespaces and mounts.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    timeout-minutes: 300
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
      - name: Keep the simulator's failing plans and the suites' logs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failures-${{ strategy.job-index }}
          include-hidden-files: true
          if-no-files-found: ignore
          path: |
            sim-failure-*.json
            .cache/applications
            .cache/bursts
            .cache/differential
            .cache/faults
            .cache/guest/logs
            .cache/soak
            .cache/upstream
            .cache/kubernetes
