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
- name: the publish of a job makes a restored channel count
  file: publish.go
  old: 'x.s.occupancy.Extend(&x.occupancy)'
  new: 'x.s.occupancy.Touch(&x.occupancy)'
  run: TestJobsRaiseNoPeak/0
  says: 'G8: the peak is'
- name: a chained publish overtakes its refused predecessor
  file: history/turns.go
  old: '!p.Chained || p.MsgSerial == 0'
  new: 'true'
  run: TestChainedPublishNeedsItsPredecessor
  in: ./channel
  says: 'after a refused one'
- name: the reader of a job makes a waiting channel count toward the limit
  file: ../transport/gateway/internal/hub/subscription.go
  old: 'id.Fence() != 0 || s.Options != nil && s.Options.Job != nil'
  new: 'id.Fence() != 0'
  run: TestJobsRaiseNoPeak/1
  says: 'G8: a user is refused'
- name: a subscription with the token of a job makes a restored channel count
  file: ../transport/gateway/internal/hub/subscription.go
  old: 's.ofJob = id.Fence() != 0 || '
  new: 's.ofJob = '
  run: TestJobsRaiseNoPeak/0
  says: 'G8: the peak is'
- name: conflation accepts the retry of a held publish again
  file: publish.go
  old: '(!conflates || w.mayRepeat(in.Publish))'
  new: '!conflates'
  run: TestRetryDoesNotSupersedeALaterValue
  in: ./channel
  says: 'delivered ["1:0"]'
- name: a job's full batch waits for its interval
  file: conflation.go
  old: 'return p.Fence != 0 && p.ConnID == ""'
  new: 'return p.Fence == 0 && p.ConnID == ""'
  run: TestJobKeepsUpWithLargePrices
  in: ./cmd/node/wholenode
  says: 'the prices end with'
- name: conflation spares only the groups with wake names
  file: ../cmd/node/internal/channels/wakes.go
  old: 'return w.HasOtherGroup(app, name, p.Fence) || '
  new: 'return w.HasOtherGroup(app, name, p.Fence) && w.HasGroup(app, name) || '
  run: TestConflationDiscardsNoQuestions/before_the_first_job
  in: ./cmd/node/wholenode
  says: 'G15: the replies are'
- name: a job selects joined publishes by their first message
  file: ../transport/gateway/internal/hub/jobreader.go
  old: 'case d.Receipt.Role != frame.RoleClose:'
  new: 'case d.Receipt.Role != frame.RoleClose && len(d.Messages) == 1:'
  run: TestJobReadsTheJoinedPublishesOfAnotherGroup/plain
  in: ./cmd/node/wholenode
  says: 'G15: the replies are'
- name: a piece follows those that a crash has lost
  file: history/stored.go
  old: 'return series == env.Series'
  new: 'return series != ""'
  run: TestCancelledReplyHasNoHoleAfterACrash/1_nodes
  in: ./cmd/node/wholenode
  says: 'G15: the replies are'
