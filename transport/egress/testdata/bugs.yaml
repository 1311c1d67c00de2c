# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a lookup in which one query has failed replaces all addresses
  file: answer.go
  old: 'return slices.Contains(r.failed, question{a.source, f})'
  new: 'return false'
  run: TestEveryCombinationOfReplies
  in: ./transport/egress
  says: during the fault
