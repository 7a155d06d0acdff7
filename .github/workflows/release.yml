# The logic is in scripts/release/main.ts, and the procedure in docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

env:
  RELEASE_REGISTRY: ${{ vars.RELEASE_REGISTRY }}

jobs:
  portable:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: "^26.14"
      - run: npm ci --ignore-scripts
      - run: npm run release -- portable --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: release-portable
          path: release
          overwrite: true

  native:
    needs: portable
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The executables embed this image's Node.js. The checks create namespaces and mounts.
    container:
      image: node:26-bookworm
      options: --privileged --init
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: actions/download-artifact@v8
        with:
          name: release-portable
          path: release
      - run: git config --system --add safe.directory "$PWD"
      - run: npm ci --ignore-scripts && bash .ci/install-tools buildah helm
      - run: npm run release -- native --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: release-${{ runner.arch }}
          path: |
            release/*-linux-*
            release/*-image-*
          overwrite: true

  smoke:
    needs: portable
    uses: ./.github/workflows/smoke.yml
    with:
      artifact: release-portable

  publish:
    needs: [native, smoke]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      # For the GitHub release, the image and the chart, and npm's trusted publishing.
      contents: write
      packages: write
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: "^26.14"
          registry-url: ${{ vars.NPM_REGISTRY || 'https://registry.npmjs.org' }}
      - uses: actions/download-artifact@v8
        with:
          pattern: release-*
          merge-multiple: true
          path: release
      - run: npm ci --ignore-scripts --registry=https://registry.npmjs.org
      - run: npm run release -- publish --tag "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
          RELEASE_REGISTRY_USER: ${{ vars.RELEASE_REGISTRY_USER }}
          RELEASE_REGISTRY_PASSWORD: ${{ secrets.RELEASE_REGISTRY_PASSWORD }}
