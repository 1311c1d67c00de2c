# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: each node trusts its own clock
  file: measure.go
  old: 'electors := c.cfg.Electors()'
  new: 'electors := []string{c.cfg.Node}'
  run: TestContainment/clock-ahead
  want: 'G10: kept:\d+: lost'
