# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a turn forgets what a full socket did not accept
  file: conn.go
  old: 'c.rest = append(c.rest, b[n:]...)'
  new: '_ = n'
  run: TestTurnsKeepOrder
  in: ./cluster/link
  want: 'turns_test\.go:\d+'
