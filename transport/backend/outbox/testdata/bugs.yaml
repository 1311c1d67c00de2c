# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an outbox deletes rows that it has not executed
  file: pipeline.go
  old: 'return !r.done })'
  new: 'return false })'
  run: TestRowsKeepTheirOrderThroughFailures
  in: ./transport/backend/outbox
  says: 'want ['
- name: an outbox has two rows of a channel in flight
  file: pipeline.go
  old: ' || l.busy[channel]'
  new: ''
  run: TestRowsKeepTheirOrderThroughFailures
  in: ./transport/backend/outbox
  says: 'want ['
