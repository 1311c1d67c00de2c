# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: replicas are begun nowhere
  # No partition moves to a node that joins, so the cluster never gets ready.
  file: owner.go
  old: 'if serves && !slices.ContainsFunc'
  new: 'if serves && w.Session == 0 && !slices.ContainsFunc'
  run: TestContinuity
  want: run
- name: an owner that is cut off continues without a replica
  file: sender.go
  old: 's.holding = s.stalled && s.mayBeCutOff()'
  new: 's.holding = false'
  run: TestCutOffOwnerKeepsItsReplica
  want: G7
