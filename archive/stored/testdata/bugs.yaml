# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a stored stream is opened before all nodes have returned from a shutdown
  file: union.go
  old: 'return !rd.client.absences.longerThan(node, returnGrace)'
  new: return false
  run: TestCompleteReadsWaitForReturningMembers
  in: ./archive/stored
  says: while b and c are down
- name: an owner trusts its disk after a restart
  file: verify.go
  old: 'v := &verification{merging: true}'
  new: 'v := &verification{verified: true}'
  run: TestContainment/restore-all
  want: 'G10: kept:\d+: lost'
