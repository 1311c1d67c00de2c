# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: replicas are begun nowhere
  # No partition moves to a node that joins, so the cluster never gets ready.
  file: owner.go
  old: 'if serves && !slices.ContainsFunc'
  new: 'if serves && w.Session == 0 && !slices.ContainsFunc'
  run: TestContinuity
  want: run
