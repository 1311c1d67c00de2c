# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an object of the control API returns when the file that took it over drops it
  file: takeover.go
  old: 'len(pending) == 0'
  new: 'true'
  run: TestPrintedListedAndServedObjectsAgree
  in: ./cmd/node/wholenode
  says: the listed objects are
