# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a write that failed is taken for done
  # Raft may miss entries at once.
  file: internal/disk/guard.go
  old: "\t\tg.node.DiskFailed(fmt.Errorf(\"%s: %w\", op, err))\n\t}\n\treturn err"
  new: "\t}\n\treturn nil"
  run: TestBadDisks
  want: run|panic
- name: commands do not wait for an overdue leadership check
  file: priority.go
  old: 'v != nil && time.Since(v.began) >= verifyPatience'
  new: 'v != nil && false'
  run: TestVerifyOvertakesABusyLog
  in: ./raftstore
  says: the slowest check took
- name: a follower commits entries that the request does not cover
  file: internal/votes/safety.go
  old: 'min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))'
  new: r.LeaderCommitIndex
  run: TestFollowerLimitsTheCommitIndex
  in: ./raftstore
  says: applied up to 4, want 1
- name: the founder lowers the feature level
  file: levelrow.go
  old: 'if level >= to.Level {'
  new: 'if false {'
  also:
  - {file: levelrow.go, old: 'proposed <= current', new: 'proposed == current'}
  - {file: membership.go, old: "\t}\n\tm.store.disk.Set(keyPending, nil)", new: "\t}\n\ttime.Sleep(3 * time.Second) // until all founders have announced their levels\n\tm.store.levels.record(m.store.ctx, fsm.LevelRow{Level: 2})"}
  run: TestInterruptedTransfers
  want: level
- name: a failed leadership transfer makes the node refuse writes
  file: tables.go
  old: 'if !permitted {'
  new: "if len(t.store.membership.transferring) > 0 { return fsm.TableResult{}, ErrNotLeader }\n\tif !permitted {"
  also:
  - {file: leadership.go, old: 'defer func() { <-m.transferring }()', new: ''}
  run: TestInterruptedTransfers
  want: availability
  says: accepts no write
- name: a forwarded proposal waits for the disk
  file: propose.go
  old: 'count, inBackground)'
  new: 'count, onCaller)'
  run: TestForwardedProposalEndsWithItsContext
  in: ./raftstore
  says: want an unknown outcome
- name: a proposer has no driver while it waits for its own commit
  file: proposer.go
  old: "p.driving = false"
  new: "p.driving = attempt != nil"
  also:
    - file: proposer.go
      old: "if p.driving {\n\t\t\treturn\n\t\t}\n\t\tp.driving = true"
      new: ""
  run: TestOwnerRetriesWhileItsOwnCommitHangs
  in: ./raftstore
  says: was not abandoned
