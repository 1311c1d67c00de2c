# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a message position is stored before the target accepts the messages
  file: job.go
  old: 'items[i].task.rejected = true'
  new: 'items[i].task.rejected = true; items[i].task.finish(); j.storePosition(items[i].task)'
  run: TestChannelRulesSurviveTheirOwner
  want: G4
  says: never delivered
- name: an occupancy change during the debounce interval is dropped
  file: queue.go
  old: 'if e.pending {'
  new: 'if e.pending && (q.limits.debounce == 0 || e.notBefore.IsZero()) {'
  run: TestChannelRulesSurviveTheirOwner
  want: G4
  says: last delivered
