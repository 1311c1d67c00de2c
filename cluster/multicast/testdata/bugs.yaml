# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: messages that a failed forwarder held are not resent
  file: region.go
  old: 'for _, m := range d.unacked {'
  new: 'for _, m := range d.unacked[:0] {'
  run: TestForwarderFaults/gateway
  want: G7
