# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: no memory is reserved for a failover
  file: plan.go
  old: 'survivors := max(min(active, peak-1), 1)'
  new: 'survivors := max(active, 1)'
  run: TestAGreedyAppLeavesRoomAndAReserve
  in: ./transport/limits/budget
  says: of what fits without a reserve
