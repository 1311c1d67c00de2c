# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a node without a lease keeps its clients
  file: observer.go
  old: 'o.to.Gateway.Fence(held)'
  new: 'o.to.Gateway.Fence(true)'
  run: TestAttachBehindCut
  want: G9
