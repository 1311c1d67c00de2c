# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a job that is stopped by a shutdown counts as finished
  file: job.go
  old: 'case cause == ErrShutdown || cause == ErrLeaseLost:'
  new: 'case cause == ErrLeaseLost:'
  run: TestOutcomes/shutdown
  in: ./packaging/libraries/go/backend
  says: 'shutdown: the releases are'
- name: a receiver has one position for all channels
  file: receive.go
  old: 'e.App, e.Rule, e.Channel))'
  new: 'e.App, e.Rule, ""))'
  run: TestReceiveHandlesEachEventOnceAndInOrder
  in: ./packaging/libraries/go/backend
  says: handled
- name: a watcher continues after a gap
  file: watch.go
  old: 'if m.event == "gap" {'
  new: 'if false {'
  run: TestWatchReportsDifferences
  in: ./packaging/libraries/go/backend
  says: 'gap: '
- name: a job writes again after a write with an unknown outcome
  file: conversation.go
  old: 'c.unknown = err'
  new: ''
  run: TestNothingFollowsAWriteWithAnUnknownOutcome
  in: ./packaging/libraries/go/backend
  says: the writes are
- name: a receiver misses a rewind within a timeline
  file: reconcile.go
  old: 'latest.major > end'
  new: 'latest.major/1000 > end'
  run: TestRewinds/1
  in: ./cmd/node/wholenode
  says: 'G18: the receiver'
- name: a receiver takes every restart for a rewind
  file: reconcile.go
  old: 'everything: !isStateEvent(e)'
  new: 'everything: true'
  run: TestRewinds/1
  in: ./cmd/node/wholenode
  says: 'G18: a restart has caused'
- name: a lost draft continues without its earlier text
  file: draft.go
  old: 'd.sent = 0'
  new: 'd.sent += len(piece)'
  run: TestDraftStartsAgainWhenLostAndPrecedesAPublish
  in: ./packaging/libraries/go/backend
  says: with the writes
