# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: what is occupied is not grouped anew with the ring
  file: repartition.go
  old: 'set.parts = regroup(set.parts, n)'
  new: 'if set.parts = regroup(set.parts, n); set == &s.sets.occupied { set.parts, set.count = make([]partition, n), 0 }'
  run: TestRepartition
  want: 'G'
- name: an owner's change leaves the epoch as it is
  # It gets an owner, so that the cluster starts.
  file: placement.go
  old: 'slot.Epoch++'
  new: 'if slot.Epoch < 1 { slot.Epoch++ }'
  run: TestAllKilled
  want: owner
- name: what an owner says counts when it is none any more
  file: state.go
  old: 'if int(r.part) >= len(s.slots) || r.epoch != s.slots[r.part].Epoch {'
  new: 'if int(r.part) >= len(s.slots) {'
  run: TestLateWord
  want: G2|G3
- name: a vacated names the one before
  file: state.go
  old: 's.events.shared.append(t, seq, sinceMs)'
  new: 's.events.shared.append(t, max(seq, 2)-1, sinceMs)'
  run: TestCalm
  want: G1
- name: a full log drops the oldest events of all apps
  file: retention.go
  old: 'len(list) > 0 && size(list[0]) <= budget/len(list)'
  new: 'budget = 0; false;'
  run: TestTenants/0
  want: G12
- name: a snapshot of the log has no backlogs
  file: backlog.go
  old: 'b.byApp[app].waiting.write(fw, frameWaiting, name)'
  new: ''
  run: TestTenants/0
  want: G4
- name: a snapshot of the log has no cursors
  file: snapshot.go
  old: 's.events.cursors[name] = d.Uvarint()'
  new: '_, _ = name, d.Uvarint()'
  run: TestForgetting
  want: G4
- name: a page shows the set as it is now
  file: listing.go
  old: "\tp.undo(events, asOf)"
  new: "\tp.changed, _ = map[string]struct{}{}, events"
  run: TestMoveWhileVacating
  want: G5
- name: a channel that becomes occupied is not assigned
  file: state.go
  old: 's.workers.Occupy(t.app, t.name, t.timeMs)'
  new: ''
  run: TestWorkerHandover
  want: G13
  says: has no holder
- name: an assignment outlives its vacated event
  file: state.go
  old: 's.workers.Vacate(t.app, t.name, t.timeMs)'
  new: ''
  run: TestWorkerHandover
  want: G13
  says: have not ended
- name: a mirror keeps deleted rows
  file: mirrorpage.go
  old: 'next.rows.Delete(Row{Key: key})'
  new: 'next.rows.Has(Row{Key: key})'
  run: TestGatewayMirrorWithStaleUpstream
  want: mirror
- name: a rewind reuses event IDs
  file: state.go
  old: 's.beginTimeline(c.id)'
  new: ''
  run: TestRewinds/1
  in: ./cmd/node/wholenode
  says: 'G18: the ID'
- name: a rewind reuses fencing tokens
  file: state.go
  old: 's.workers.BeginTimeline(c.timeMs)'
  new: ''
  run: TestRewinds/1
  in: ./cmd/node/wholenode
  says: 'G18: the '
- name: the search for a channel decodes the whole backlog
  file: channelindex.go
  old: 'c.channels = index'
  new: '_ = index'
  run: TestLatestSkipsOtherChannels
  in: ./raftstore/internal/fsm
  says: want 4 among few
