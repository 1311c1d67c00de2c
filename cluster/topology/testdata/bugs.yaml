# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: placement ignores zones
  file: topology.go
  old: 'return l.known(level) && other.known(level) && l.mayShare(other, level)'
  new: return false
  in: ./cluster/topology
  run: TestNoZoneHasBothCopiesOfAPartition
