# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: the publishes of ended assignments are accepted
  file: fence.go
  old: 'if p.Fence == 0 {'
  new: 'if true {'
  also:
    - file: ../transport/auth/assignment.go
      old: 'ended != nil && (*ended)(app, t.assignment.Fence)'
      new: 'ended != nil && false'
  run: TestWorkerHandover
  want: G13
  says: accepts a publish of the ended assignment
