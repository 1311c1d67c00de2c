# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: 'power failure: only a timer remembers to vacate'
  file: partition.go
  old: 'p.host.cfg.Log.Occupied(p.id, gather(&o.occupied))'
  new: '_ = o.occupied'
  run: TestPowerFailsAtEveryStep/single.*/vacated.*
  in: ./cmd/node
  says: 'FAIL: TestPowerFailsAtEveryStep/single_node/vacated'
- name: owners retain messages without asking the memory budget
  file: budget.go
  old: 'return h.cfg.Budget.Admit(app, frame.Size(in.Publish.Messages), false)'
  new: return frame.Accepted
  run: TestAFloodStaysWithinTheLimit
  says: and its limit is
- name: a new owner ignores the logged regions, so region.inactive is lost
  file: partition.go
  old: 'p.restoreLogged(now, log.regions, (*channel.State).RestoreRegions)'
  new: ''
  run: TestUsageByRegion
  says: 'violation of region events: timed out'
- name: the duty to vacate lives in a timer alone
  file: partition.go
  old: 'p.host.cfg.Log.Occupied(p.id, gather(&o.occupied))'
  new: '_ = o.occupied'
  run: TestKilledWithItsClients/owner|TestAllKilled
  want: G2
- name: what a dead node held stays counted
  file: partition.go
  old: 'p.dropHolder(g, p.marks+1, false)'
  new: '_ = g'
  run: TestKilledWithItsClients
  want: G2
- name: what was published under the layout before is forgotten
  file: layout.go
  old: 'next.former.Store(was)'
  new: '_ = was'
  run: TestRepartition
  want: G7
- name: a member of the set lacks messages
  file: replicahistory.go
  old: 'c := h.append(m, '
  new: "few := *m\n\tif !m.Old && len(m.Deliveries[0].Serial)%2 != 0 {\n\t\tfew.Deliveries = nil\n\t}\n\tc := h.append(&few, "
  run: TestContinuity
  want: G7
- name: a new owner ignores the logged members, so member_removed is lost
  file: restore.go
  old: 'restore(&a.state, c.users)'
  new: '_ = a'
  run: TestDialectFailovers
  want: G11
- name: a new owner does not wait for gateway nodes
  file: partition.go
  old: 'p.barrier.SetLive(p.roster.live)'
  new: "var core []channel.Gateway\n\tfor id, g := range p.roster.byID {\n\t\tif id.Node[:3] != \"gw-\" && slices.Contains(p.roster.live, g) {\n\t\t\tcore = append(core, g)\n\t\t}\n\t}\n\tp.barrier.SetLive(core)"
  run: TestGatewayBehindCut
  want: G3
- name: a move after a restart removes acknowledged publishes from disk
  file: replicahistory.go
  old: 'serial.Max(after, h.since)'
  new: after
  run: TestMoveAfterRestartKeepsStoredMessages
  in: ./channel/host
  says: acknowledged publishes on disk
- name: nobody counts the publishes that are pending during a move
  file: meter.go
  old: 'a.state.History().HasSerial(p.Serial)'
  new: 'false'
  run: TestPublishThatIsPendingDuringAMoveIsCountedOnce
  in: ./channel/host
  says: 'G8: 0 messages are counted'
- name: the first replica after a repartition knows only its owner
  file: replicationhost.go
  old: 'holders.Previous = p.previousHolders(content.replica, &record)'
  new: 'holders.Previous = nil'
  run: TestRegionIsLostAfterRepartition
  want: run
  says: history cannot be read
- name: a term opens before the node has applied the apps in the log
  file: partition.go
  old: 'p.term.configured && p.barrier.Passed()'
  new: 'p.barrier.Passed()'
  run: TestTermOpensOnlyWithCurrentSettings
  in: ./channel/host
  says: outdated settings
- name: a replica never stores what it has received before it knew the apps
  file: replicahistory.go
  old: 'r.write(key, c, &settings, c.retained(&settings), nil)'
  new: 'r.write(key, c, &settings, nil, nil)'
  run: TestReplicaStoresWhatItReceivedWithOutdatedSettings
  in: ./channel/host
  says: the replica has 0 publishes
- name: a returning replica takes its first publish for the start of the backlog
  file: replicationhost.go
  old: "content.joining = true\n"
  new: "content.joining = false\n"
  run: TestReturningNodeSkipsNoBacklog
  in: ./cmd/node/wholenode
  says: the messages are delivered
- name: a new owner does not search its disk for undelivered messages
  file: partition.go
  old: 't.resumeRules(0, true)'
  new: '_ = t'
  run: TestBacklogUnderFaults/^[12]$
  in: ./cmd/node/wholenode
  says: 'G4: '
- name: a stream is read from more disks than the recent publishes
  file: coldread.go
  old: 'if err != nil || !needsStream {'
  new: 'if before = completeSince(); err != nil || !needsStream {'
  run: TestDiskReturnsBetweenTheReadsOfAChannel
  in: ./channel/host
  says: the retry has the serial
