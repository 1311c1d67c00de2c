# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a purge separates incarnations by the clock
  file: leader.go
  old: 'Incarnation: r.Incarnation(), Fence'
  new: 'Fence'
  run: TestCustody/clock
  want: G10
  says: has lost
- name: a restore takes another account's app for one that has moved
  file: restore.go
  old: 'return puts, unowned'
  new: 'return nil, unowned'
  run: TestCustody/restore
  want: G14
  says: has read a message of customer
- name: a restore leaves messages without an owner to the next app
  file: restore.go
  old: 'r.State == Idle && hasMessages[app]'
  new: 'false'
  run: TestCustody/unowned-messages
  want: G14
  says: has read a message of customer
