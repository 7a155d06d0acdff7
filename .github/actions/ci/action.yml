name: Run CI steps
description: Installs Node.js, Go and micromamba, then runs steps of .ci/run.
inputs:
  steps:
    description: Step names, separated by spaces. `.ci/run --list` prints them.
    required: true
  node-version:
    description: The version of Node.js.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: ${{ inputs.node-version }}
    - uses: actions/setup-go@v5
      with:
        go-version: stable
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # As root, because the steps install Debian packages and create namespaces and mounts.
    - shell: bash
      env:
        STEPS: ${{ inputs.steps }}
      run: |
        read -ra steps <<<"$STEPS"
        sudo env "PATH=$PATH" bash .ci/run "${steps[@]}"
