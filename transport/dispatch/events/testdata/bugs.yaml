# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: 'power failure: the cursor passes unacknowledged events'
  file: prefix.go
  old: 'return p.marks[0].seq() - 1'
  new: return p.read
  run: TestPowerFailsAtEveryStep/single.*
  in: ./cmd/node
  says: was never received
- name: what a receiver refused is passed over
  file: queue.go
  old: 'l.inFlight, l.retry = 0, l.inFlight'
  new: 'q.sent(now, lane); if err != nil { return }'
  run: TestAllKilled
  want: G4
