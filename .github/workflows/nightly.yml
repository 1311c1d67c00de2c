name: Nightly

on:
  schedule:
  - cron: "17 1 * * *"
  push:
    tags: [v*] # a release requires every part
  workflow_dispatch:
    inputs:
      seed:
        description: First seed, to repeat an earlier run
        required: false

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-latest
    outputs:
      list: ${{ steps.list.outputs.list }}
    steps:
    - uses: actions/checkout@v4
    - id: list
      run: echo "list=$(scripts/test list nightly | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  test:
    needs: parts
    runs-on: ubuntu-latest
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.list) }}
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # the campaign builds released commits
    - uses: actions/setup-go@v5
      with:
        go-version-file: go.mod
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    # The campaign creates network namespaces, which requires root.
    - name: Test
      env:
        NIGHTLY_SEED: ${{ inputs.seed }}
      run: |
        sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
        sudo env "PATH=$PATH" CI=true "NIGHTLY_SEED=$NIGHTLY_SEED" scripts/test ${{ matrix.part }}
    - name: Keep the inputs that fuzzers found
      if: failure() && startsWith(matrix.part, 'fuzz')
      uses: actions/upload-artifact@v4
      with:
        name: fuzz-inputs-${{ matrix.part }}
        path: "**/testdata/fuzz"
