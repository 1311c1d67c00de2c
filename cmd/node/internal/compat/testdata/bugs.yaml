# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: persist does not raise the feature level
  file: compat.go
  old: 'if f.Level() >= int(u.Requested) && f.inUse(u) {'
  new: 'if false {'
  run: TestContainment/downgrade
  want: G10
