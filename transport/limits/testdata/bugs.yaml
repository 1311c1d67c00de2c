# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an urgent report recounts every active scope
  file: recount.go
  old: 'if !r.Partial {'
  new: 'if true {'
  run: TestUrgentReportHasOnlyTheWaitingScope
  in: ./transport/limits
  says: the report has
