# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: the debug console shows a credential that identifies no app
  file: entry.go
  old: 'maskQuoted(c.Cause)'
  new: e.Cause
  run: TestEntriesAreBounded
  in: ./transport/telemetry/console
  says: a-secret-by-mistake
