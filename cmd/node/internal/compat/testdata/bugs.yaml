# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: persist does not raise the feature level
  file: compat.go
  old: 'if used && !slices.Contains(list, f) {'
  new: 'if false {'
  run: TestContainment/downgrade
  want: G10
