# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: 'overload: no delivery is skipped on a slow link'
  file: shedder.go
  old: 'if !s.link(to).skips(b, part, epoch, d) {'
  new: 'if !b.Full || !s.link(to).skips(b, part, epoch, d) {'
  run: TestOverload/slow-subscriber
  want: G12
  says: p99 latency
