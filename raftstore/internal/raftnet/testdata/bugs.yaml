# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an idle leader answers in the place of its followers
  file: quiet.go
  old: "\tt.hold(id, args)"
  new: "\t\tt.mu.Lock()\n\t\tknown := len(args.Entries) == 0 && t.followers[id] != nil && positionOf(&t.followers[id].next) == positionOf(args)\n\t\tt.mu.Unlock()\n\t\tif known {\n\t\t\tresp.Term, resp.Success = args.Term, true\n\t\t\treturn nil\n\t\t}"
  run: TestIdleLeaderThatIsCutOff
  in: ./raftstore
  want: 'quiet_test\.go:\d+'
- name: an entry that is sent early counts as committed
  file: early.go
  old: 't.schedule.commitFor(positionOf(&f.next))'
  new: t.schedule.last.entry
  run: TestLeaderCrashesBetweenSendAndSync
  want: G1
- name: a heartbeat waits longer than Raft would
  file: heartbeat.go
  old: time.Now().Add(b.Period)
  new: time.Now().Add(2 * b.Period)
  run: TestHeartbeatsShareInstantsWithinTheirBound
  in: ./raftstore/internal/raftnet
  says: the next instant is too late
