# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a stalling node keeps its partitions
  file: stability.go
  old: return Unstable
  new: return Suspect
  run: TestStallingNodeHandsOver
  want: G10
