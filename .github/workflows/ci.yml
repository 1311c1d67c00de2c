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
  parts:
    runs-on: ubuntu-latest
    outputs:
      list: ${{ steps.list.outputs.list }}
    steps:
    - uses: actions/checkout@v4
    - id: list
      run: echo "list=$(scripts/test list ci | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  test:
    needs: parts
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.list) }} # together, they are .ci/run and "scripts/test race"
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
        sudo env "PATH=$PATH" "GOCACHE=$(go env GOCACHE)" "GOMODCACHE=$(go env GOMODCACHE)" CI=true scripts/test ${{ matrix.part }}
    - name: Let the cache step read what root has built
      if: always()
      run: sudo chown -R "$USER" "$(go env GOCACHE)" "$(go env GOMODCACHE)"
