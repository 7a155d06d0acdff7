name: Run CI steps
description: Installs the other toolchains and micromamba in a Debian container with Go, then runs steps of .ci/run.
inputs:
  steps:
    description: Names of steps or parts, separated by spaces. `.ci/run --list` prints them.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: "^26.14"
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # Debian's versions are too old. The soak's addon needs the headers of glibc 2.33.
    - shell: bash
      run: |
        micromamba create --quiet --yes --prefix /opt/toolchains --channel conda-forge \
          gcc=16 sysroot_linux-64=2.34 openjdk=25 "python=$(<.python-version)"
        curl --fail --silent --show-error https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz |
          tar -xz -C /opt
        printf '%s\n' /opt/toolchains/bin /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
    - uses: actions/cache@v5
      with:
        path: /var/cache/quorate-tools
        # A stale key costs only time, because each entry is named after its own recipe.
        key: tools-${{ inputs.steps }}-${{ hashFiles('.ci/install-tools', '.python-version', 'scripts/fetch-*.ts', 'test/upgrade/previous-release.ts', 'test/upstream/suites.ts') }}
    - shell: bash
      env:
        STEPS: ${{ inputs.steps }}
      run: |
        read -ra steps <<<"$STEPS"
        git config --system --add safe.directory "*"
        bash .ci/run "${steps[@]}"
