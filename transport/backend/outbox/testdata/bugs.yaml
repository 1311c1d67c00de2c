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
- name: the key of an outbox row changes when the row is updated
  file: identity.go
  old: 'r.hashWithContent(r.id, r.storage, r.created)'
  new: 'r.hashWithContent(r.id, r.storage, r.created, r.origin)'
  run: TestKeysCoverTheRowButNotItsVersion
  in: ./transport/backend/outbox
  says: changes the key is true
