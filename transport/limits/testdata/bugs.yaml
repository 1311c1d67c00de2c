# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an urgent report recounts every active scope
  file: recount.go
  old: 'r.Partial = continues && o.Urgent'
  new: 'continues = false'
  run: TestUrgentReportHasOnlyTheWaitingScope
  in: ./transport/limits
  says: the report has
