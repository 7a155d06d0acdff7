name: Run CI steps
description: Installs Node.js and micromamba in a Debian container with Go, then runs steps of .ci/run.
inputs:
  steps:
    description: Names of steps or parts, separated by spaces. `.ci/run --list` prints them.
    required: true
  node-version:
    description: The version of Node.js.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: ${{ inputs.node-version }}
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - uses: actions/cache@v5
      with:
        path: /var/cache/quorate-tools
        # A stale key costs only time, because each entry is named after its own recipe.
        key: tools-${{ inputs.steps }}-${{ hashFiles('.ci/install-tools', 'scripts/fetch-*.mjs', 'test/upgrade/previous-release.ts', 'test/upstream/suites.ts') }}
    - shell: bash
      env:
        STEPS: ${{ inputs.steps }}
      run: |
        read -ra steps <<<"$STEPS"
        git config --system --add safe.directory "*"
        bash .ci/run "${steps[@]}"
