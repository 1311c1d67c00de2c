# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: who led once goes on sending
  file: lease.go
  old: 'notify(v.Leads())'
  new: 'if v.IsLeader() { notify(true) }'
  run: TestHandedOver
  want: G4
