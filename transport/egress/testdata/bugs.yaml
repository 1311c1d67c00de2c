# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a lookup in which one query has failed replaces all addresses
  file: answer.go
  old: 'return slices.Contains(r.failed, question{a.source, f})'
  new: 'return false'
  run: TestEveryCombinationOfReplies
  in: ./transport/egress
  says: during the fault
- name: a copy connects to the destinations of the node
  file: allowlist.go
  old: 'case to.isProxy:'
  new: 'case to.trusted:'
  run: TestAllowlists
  in: ./transport/egress
  says: reached "direct
