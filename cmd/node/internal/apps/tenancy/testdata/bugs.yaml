# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a purge separates incarnations by the clock
  file: leader.go
  old: 'return r.Incarnation(), l.cfg'
  new: 'return 0, l.cfg'
  run: TestCustody/clock
  want: G10
  says: has lost
- name: a deletion before a rollback withholds the next app with the ID
  file: claim.go
  old: 'return r.Account != c.Account || r.Unused'
  new: 'return true'
  run: TestCustody/rollback
  want: run
  says: still has the data of a deleted app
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
