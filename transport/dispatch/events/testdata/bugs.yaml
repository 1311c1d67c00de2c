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
- name: an idle rule does not report a rewind
  file: cursor.go
  old: '_, restored := t.config.restores().Due(rule)'
  new: 'restored := false'
  run: TestReportedRestoresBelongToTheirApp
  in: ./cmd/node/wholenode
  says: '1 times, want 2'
- name: a rule reports a rewind again after each restart
  file: driver.go
  old: 'd.recordRestore()'
  new: ''
  run: TestRewinds/1
  in: ./cmd/node/wholenode
  says: 'G18: the rule'
