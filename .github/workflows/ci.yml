name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [lint, go, sim, chaos, release, sdk, centrifugo, targets] # together, they are .ci/run
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # the upgrade tests build released commits
    - uses: actions/setup-go@v5
      with:
        go-version-file: go.mod
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    # The chaos and package tests create network namespaces, which requires root.
    - name: Test
      run: |
        sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
        sudo env "PATH=$PATH" CI=true scripts/test ${{ matrix.part }}
