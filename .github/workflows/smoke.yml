# Installs the packed package on the platforms that no other job covers. The logic is in scripts/release/smoke.ts.
name: Smoke

on:
  push:
    branches: [main]
  workflow_dispatch:
  workflow_call:
    inputs:
      artifact:
        description: The artifact that contains the package. Other triggers pack the checkout on each platform.
        type: string
        required: true

permissions:
  contents: read

jobs:
  smoke:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04-arm, macos-latest, windows-latest]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    defaults:
      run:
        # PowerShell would remove the `--` of `npm run`.
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: "^26.14"
      - run: npm ci --ignore-scripts
      - if: ${{ inputs.artifact }}
        uses: actions/download-artifact@v8
        with:
          name: ${{ inputs.artifact }}
      - if: ${{ !inputs.artifact }}
        run: npm pack
      - run: npm run smoke -- .
