name: Nightly

on:
  schedule:
  - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: First seed, to repeat an earlier run
        required: false

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 355
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # the campaign builds released commits
    - uses: actions/setup-go@v5
      with:
        go-version-file: go.mod
    # The campaign creates network namespaces, which requires root.
    - name: Test
      env:
        NIGHTLY_SEED: ${{ inputs.seed }}
      run: |
        sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
        sudo env "PATH=$PATH" CI=true "NIGHTLY_SEED=$NIGHTLY_SEED" scripts/test nightly
    - name: Keep the inputs that fuzzers found
      if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: fuzz-inputs
        path: "**/testdata/fuzz"
