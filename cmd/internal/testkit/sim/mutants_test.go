package sim

import "innkeeper/cmd/internal/testkit/mutant"

// bug is a node with a planted bug: a place of the source reads otherwise.
type bug struct {
	name     string
	file     string // from the module's root
	old, new string // old must stand there exactly once
	also     []edit // other places that would hide the bug
	run      string // the tests that must fail
	in       string // the package with them; "" for this one
	want     string // a promise that must be among the violations, as a regular expression
	says     string // text that the output must contain as well
}

type edit = mutant.Edit

var mutants = []bug{
	{
		name: "power failure: an attach is confirmed before the commit",
		file: "channel/occupancy/gateways.go",
		old:  `(t.phase == occupied || !t.inUse(c))`,
		new:  `true`,
		run:  "TestPowerFailsAtEveryStep/single.*", in: "./cmd/node", says: "no majority has on disk",
	},
	{
		name: "power failure: only a timer remembers to vacate",
		file: "channel/host/partition.go",
		old:  `p.host.cfg.Log.Occupied(p.id, gather(&o.occupied))`,
		new:  `_ = o.occupied`,
		run:  "TestPowerFailsAtEveryStep/single.*/vacated.*", in: "./cmd/node", says: "FAIL: TestPowerFailsAtEveryStep/single_node/vacated",
	},
	{
		name: "power failure: the cursor passes unacknowledged events",
		file: "transport/dispatch/events/prefix.go",
		old:  `return p.marks[0].seq() - 1`,
		new:  `return p.read`,
		run:  "TestPowerFailsAtEveryStep/single.*", in: "./cmd/node", says: "was never received",
	},
	{
		name: "an outbox deletes rows that it has not executed",
		file: "transport/backend/outbox/pipeline.go",
		old:  `return !r.done })`,
		new:  `return false })`,
		run:  "TestRowsKeepTheirOrderThroughFailures", in: "./transport/backend/outbox", says: "want [",
	},
	{
		name: "the debug console shows a credential that identifies no app",
		file: "transport/telemetry/console/entry.go",
		old:  `maskQuoted(c.Cause)`,
		new:  `e.Cause`,
		run:  "TestEntriesAreBounded", in: "./transport/telemetry/console", says: "a-secret-by-mistake",
	},
	{
		name: "an outbox has two rows of a channel in flight",
		file: "transport/backend/outbox/pipeline.go",
		old:  ` || l.busy[channel]`,
		new:  ``,
		run:  "TestRowsKeepTheirOrderThroughFailures", in: "./transport/backend/outbox", says: "want [",
	},
	{
		name: "power failure: an unknown outcome counts as success",
		file: "raftstore/proposer.go",
		old:  `p.stats.retries.Add(1)`,
		new:  `for _, d := range drafts { p.finish(d.items, nil) }; return`,
		run:  "TestPowerFailsAtEveryStep/.*leader.*", in: "./cmd/node", says: "no majority has on disk",
	},
	{
		name: "a stalling node keeps its partitions",
		file: "cluster/stall/stability.go",
		old:  `return Unstable`,
		new:  `return Suspect`,
		run:  "TestStallingNodeHandsOver", want: "G10",
	},
	{
		name: "a stored stream is opened before all nodes have returned from a shutdown",
		file: "archive/stored/union.go",
		old:  `return !rd.client.absences.longerThan(node, returnGrace)`,
		new:  `return false`,
		run:  "TestCompleteReadsWaitForReturningMembers", in: "./archive/stored", says: "while b and c are down",
	},
	{
		name: "overload: publishers never wait, so links are reset and replicas are dropped",
		file: "transport/gateway/ownerwindow.go",
		old:  `return w.total < w.limit || w.inflight[app]*len(w.inflight) < w.limit`,
		new:  `return true`,
		run:  "TestOverload/burst-then-kill", want: "G12",
	},
	{
		name: "overload: windows ignore the delay of the links",
		file: "transport/gateway/hub.go",
		old:  `delay = h.cfg.QueueDelay(ctx, node)`,
		new:  `h.cfg.QueueDelay(ctx, node)`,
		run:  "TestOverload/burst-everywhere", want: "G12", says: "p99 latency",
	},
	{
		name: "overload: no delivery is skipped on a slow link",
		file: "channel/backpressure/shedder.go",
		old:  `if !s.link(to).skips(b, part, epoch, d) {`,
		new:  `if !b.Full || !s.link(to).skips(b, part, epoch, d) {`,
		run:  "TestOverload/slow-subscriber", want: "G12", says: "p99 latency",
	},
	{
		name: "owners retain messages without asking the memory budget",
		file: "channel/host/budget.go",
		old:  `return h.cfg.Budget.Admit(app, frame.Size(in.Publish.Messages), false)`,
		new:  `return frame.Accepted`,
		run:  "TestAFloodStaysWithinTheLimit", says: "and its limit is",
	},
	{
		name: "no memory is reserved for a failover",
		file: "transport/limits/budget/plan.go",
		old:  `survivors := max(min(active, peak-1), 1)`,
		new:  `survivors := max(active, 1)`,
		run:  "TestAGreedyAppLeavesRoomAndAReserve", in: "./transport/limits/budget", says: "of what fits without a reserve",
	},
	{
		name: "a new owner ignores the logged regions, so region.inactive is lost",
		file: "channel/host/partition.go",
		old:  `p.restoreLogged(now, log.regions, (*channel.State).RestoreRegions)`,
		new:  ``,
		run:  "TestUsageByRegion", says: "violation of region events: timed out",
	},
	{
		name: "a region with a subscriber is deactivated",
		file: "channel/occupancy/regions.go",
		old:  `if r.removing || slices.Contains(active, r.name) {`,
		new:  `if r.removing {`,
		run:  "TestRegionStaysActiveDuringTheDelay", in: "./channel",
	},
	{
		name: "a region is activated before the channel has reopened",
		file: "channel/occupancy/regions.go",
		old:  `t.lifecycle != opening && t.lifecycle != open && len(active) > 0`,
		new:  `false`,
		run:  "TestRegionIsNotActivatedWhileTheChannelCloses", in: "./channel",
	},
	{
		name: "a repeated poll gets the output after a lost response",
		file: "transport/gateway/polllink.go",
		old:  `case len(l.output) == 0 || !l.unconfirmed.IsZero():`,
		new:  `case len(l.output) == 0:`,
		run:  "TestLostPollResponseEndsTheConnection", in: "./transport/gateway", says: "echo later",
	},
	{
		name: "Pusher's public channels open a Centrifugo namespace",
		file: "cmd/node/config/sharednamespaces.go",
		old:  `use == "" && options("public") != nil`,
		new:  `false`,
		run:  "TestNoDialectWidensACredential", in: "./cmd/node/sharedrules", says: `the pusher client reads "public:`,
	},
	{
		name: "a member that enters with its attachment has no size limit",
		file: "transport/gateway/entrants.go",
		old:  `size > maxSize {`,
		new:  `size > maxSize && false {`,
		run:  "TestEveryRuleOnEveryEntry/messageSize_of.*", in: "./cmd/node/sharedrules", says: "the rule is not applied",
	},
	{
		name: "a new owner waits for nobody",
		file: "channel/occupancy/barrier.go",
		old:  `return len(b.live) > 0 && len(b.Missing()) == 0`,
		new:  `return len(b.live) > 0`,
		run:  "TestMoveBehindCut", want: "G3",
	},
	{
		name: "an attach is confirmed before the commit",
		file: "channel/occupancy/gateways.go",
		old:  `(t.phase == occupied || !t.inUse(c))`,
		new:  `true`,
		run:  "TestAttachBehindCut", want: "G2",
	},
	{
		name: "the duty to vacate lives in a timer alone",
		file: "channel/host/partition.go",
		old:  `p.host.cfg.Log.Occupied(p.id, gather(&o.occupied))`,
		new:  `_ = o.occupied`,
		run:  "TestKilledWithItsClients/owner|TestAllKilled", want: "G2",
	},
	{
		name: "what a receiver refused is passed over",
		file: "transport/dispatch/events/pump.go",
		old:  `l.busy, l.tried = 0, l.busy`,
		new:  `p.sent(now, lane)`,
		run:  "TestAllKilled", want: "G4",
	},
	{
		name: "a node without a lease keeps its clients",
		file: "cmd/node/internal/observer/observer.go",
		old:  `o.to.Gateway.Fence(held)`,
		new:  `o.to.Gateway.Fence(true)`,
		run:  "TestAttachBehindCut", want: "G9",
	},
	{
		name: "what a dead node held stays counted",
		file: "channel/host/partition.go",
		old:  `p.dropHolder(g, p.marks+1, false)`,
		new:  `_ = g`,
		run:  "TestKilledWithItsClients", want: "G2",
	},
	{
		name: "what is occupied is not grouped anew with the ring",
		file: "raftstore/internal/fsm/repartition.go",
		old:  `set.parts = regroup(set.parts, n)`,
		new:  `if set.parts = regroup(set.parts, n); set == &s.sets.occupied { set.parts, set.count = make([]partition, n), 0 }`,
		run:  "TestRepartition", want: "G",
	},
	{
		name: "what was published under the layout before is forgotten",
		file: "channel/host/layout.go",
		old:  `next.former.Store(was)`,
		new:  `_ = was`,
		run:  "TestRepartition", want: "G7",
	},
	{
		name: "silence is death at once",
		file: "cluster/liveness.go",
		old:  `case now >= max(t.renewedAt[p], t.since)+expiry:`,
		new:  `case now >= max(t.renewedAt[p], t.since)+t.cfg.LeaseTTL/2:`,
		run:  "TestAttachBehindCut", want: "G9",
	},
	{
		name: "what gossip does not see is dead",
		file: "cluster/decide.go",
		old:  `causes := c.liveness.deaths(view, now)`,
		new: `causes := c.liveness.deaths(view, now)
			for _, p := range view.live() {
				gossips := p == c.me
				for _, n := range c.directory.Nodes() { gossips = gossips || Peer(n.Peer) == p }
				if !gossips { causes[p] = "gossip" }
			}`,
		run: "TestDeafGossip", want: "G3|G9",
	},
	{
		name: "an owner's change leaves the epoch as it is",
		file: "raftstore/internal/fsm/placement.go",
		old:  `slot.Epoch++`,
		new:  `if slot.Epoch < 1 { slot.Epoch++ }`, // it gets an owner, so that the cluster starts
		run:  "TestAllKilled", want: "owner",       // every partition goes to a new boot, without waiting for a rebalancing
	},
	{
		name: "what an owner says counts when it is none any more",
		file: "raftstore/internal/fsm/state.go",
		old:  `if int(r.part) >= len(s.slots) || r.epoch != s.slots[r.part].Epoch {`,
		new:  `if int(r.part) >= len(s.slots) {`,
		run:  "TestLateWord", want: "G2|G3",
	},
	{
		name: "who led once goes on sending",
		file: "cmd/node/internal/clusterview/lease.go",
		old:  `notify(v.Leads())`,
		new:  `if v.IsLeader() { notify(true) }`,
		run:  "TestHandedOver", want: "G4",
	},
	{
		name: "a vacated names the one before",
		file: "raftstore/internal/fsm/state.go",
		old:  `s.events.shared.append(t, seq, sinceMs)`,
		new:  `s.events.shared.append(t, max(seq, 2)-1, sinceMs)`,
		run:  "TestCalm", want: "G1",
	},
	{
		name: "connections outlive the secret of their key",
		file: "transport/auth/refresh.go",
		old:  `id.secret == 0 || id.secret == key.secret`,
		new:  `key.secret != 0`,
		run:  "TestAccess", want: "G14", says: "after its secret was changed",
	},
	{
		name: "connections keep what their key has lost",
		file: "transport/gateway/login.go",
		old:  `c.DoLater(c.refreshPermissions)`,
		new:  ``,
		run:  "TestAccess", want: "G14", says: "after its key was narrowed",
	},
	{
		name: "a new app inherits the messages of a deleted one",
		file: "cmd/node/internal/appdata/remove.go",
		old:  `return rm.stored.Purge(ctx, r.App, r.EndMs)`,
		new:  `return nil`,
		run:  "TestAccess", want: "G14", says: "data of another incarnation",
	},
	{
		name: "a new app inherits the state events of a deleted one",
		file: "cmd/node/internal/appdata/remove.go",
		old:  `return rm.store.Events().Erase(ctx, r.App, last)`,
		new:  `_ = last; return nil`,
		run:  "TestAccess", want: "G14", says: "GET /events?limit=10 returned data of another incarnation",
	},
	{
		name: "a node without a lease acts on outdated keys",
		file: "transport/gateway/lease.go",
		old:  `return cmp.Or(err, standing.CutOff.Current())`,
		new:  `return nil`,
		run:  "TestANodeWithoutALeaseActsOnNoKey", in: "./cmd/node/sharedrules", says: "from the stale node",
	},
	{
		name: "a full log drops the oldest events of all apps",
		file: "raftstore/internal/fsm/trim.go",
		old:  `t.full && l.foldHurtsSmallerApp(t.UpTo)`,
		new:  `t.full && false`,
		run:  "TestTenants/0", want: "G12",
	},
	{
		name: "a snapshot of the log has no backlogs",
		file: "raftstore/internal/fsm/backlog.go",
		old:  `b.byApp[app].waiting.write(fw, frameWaiting, name)`,
		new:  ``,
		run:  "TestTenants/0", want: "G4",
	},
	{
		name: "a snapshot of the log has no cursors",
		file: "raftstore/internal/fsm/snapshot.go",
		old:  `s.events.cursors[name] = d.Uvarint()`,
		new:  `_, _ = name, d.Uvarint()`,
		run:  "TestForgetting", want: "G4",
	},
	{
		name: "counts are added to what they were",
		file: "channel/occupancy/registrations.go",
		old:  `g.sum[c] += n - r.counts[c]`,
		new:  `g.sum[c] += n`,
		run:  "TestCalm", want: "G6",
	},
	{
		name: "a page shows the set as it is now",
		file: "raftstore/internal/fsm/listing.go",
		old:  `	p.undo(events, asOf)`,
		new:  `	p.changed, _ = map[string]struct{}{}, events`,
		run:  "TestMoveWhileVacating", want: "G5",
	},
	{
		name: "replicas are begun nowhere",
		file: "channel/replication/owner.go",
		old:  `if serves && !slices.ContainsFunc`,
		new:  `if serves && w.Session == 0 && !slices.ContainsFunc`,
		run:  "TestContinuity", want: "run", // no partition moves to a node that joins, so the cluster never gets ready
	},
	{
		name: "placement ignores zones",
		file: "cluster/topology/topology.go",
		old:  `return l.known(level) && other.known(level) && l.mayShare(other, level)`,
		new:  `return false`,
		run:  "TestZoneLossKeepsLiveMessages", want: "G7",
	},
	{
		name: "a member of the set lacks messages",
		file: "channel/host/replicahistory.go",
		old:  `c := h.append(m, `,
		new: `few := *m
	if !m.Old && len(m.Deliveries[0].Serial)%2 != 0 {
		few.Deliveries = nil
	}
	c := h.append(&few, `,
		run: "TestContinuity", want: "G7",
	},
	{
		name: "a publish that is said again is another one",
		file: "channel/history/buffer.go",
		old: `	if b == nil || id == "" {
		return nil, 0
	}
	if b.index`,
		new: `	if true {
		return nil, 0
	}
	if b.index`,
		run: "TestContinuity", want: "G7",
	},
	{
		name: "a new owner assigns the last offset again",
		file: "channel/history/stream_owner.go",
		old: `st != nil && st.tip.d != nil && st.tip.stamp.Less(lost) {
		st.suspect = true`,
		new: `st.trusted() && st.tip.d.Offset > 0 {
		st.tip.d = withRetained(st.tip.d, 0)
		st.tip.d.Mark.Top--`,
		run: "TestOffsetsSurviveFailoversAndMoves", in: "./channel/host", want: `stream_world_test\.go:\d+`,
	},
	{
		name: "a connection takes no turns with an owner that knows nothing",
		file: "channel/history/turns.go",
		old:  `return last != nil && p.MsgSerial < *last`,
		new:  `return last == nil && p == nil`,
		run:  "TestOutOfTurn", want: "G7",
	},
	{
		name: "a new owner is not told of members",
		file: "transport/gateway/channelregistry.go",
		old:  `registers = append(registers, registration)`,
		new:  `registration.Holds = nil; registers = append(registers, registration)`,
		run:  "TestPresence", want: "presence",
	},
	{
		name: "a new owner ignores the logged members, so member_removed is lost",
		file: "channel/host/restore.go",
		old:  `restore(&a.state, c.users)`,
		new:  `_ = a`,
		run:  "TestDialectFailovers", want: "G11",
	},
	{
		name: "a new owner ignores connected users, so member_removed is false",
		file: "channel/occupancy/members.go",
		old: `t.countConnection(env, set, m, propose)
	}
	for _, name :=`,
		new: `if t.users[m.ClientID] == nil {
			t.countConnection(env, set, m, propose)
		}
	}
	for _, name :=`,
		run: "TestDialectFailovers", want: "G11",
	},
	{
		name: "a recovery omits the first publication",
		file: "transport/gateway/recovery.go",
		old:  "c.fetchAfter(r, r.Epoch, r.Offset)\n",
		new:  "c.fetchAfter(r, r.Epoch, min(r.Offset+1, top.offset))\n",
		run:  "TestDialectFailovers", want: "G7",
	},
	{
		name: "a write that failed is taken for done",
		file: "raftstore/guard.go",
		old: `		g.stop(&FatalError{FatalDisk, fmt.Errorf("%s: %w", op, err)})
	}
	return err`,
		new: `	}
	return nil`,
		run: "TestBadDisks", want: "run|panic", // raft may miss entries at once
	},
	{
		name: "each node trusts its own clock",
		file: "cluster/clock/measure.go",
		old:  `electors := c.cfg.Electors()`,
		new:  `electors := []string{c.cfg.Node}`,
		run:  "TestContainment/clock-ahead", want: `G10: kept:\d+: lost`,
	},
	{
		name: "an owner trusts its disk after a restart",
		file: "archive/stored/verify.go",
		old:  `v := &verification{merging: true}`,
		new:  `v := &verification{verified: true}`,
		run:  "TestContainment/restore-all", want: `G10: kept:\d+: lost`,
	},
	{
		name: "the publishes of ended assignments are accepted",
		file: "channel/fence.go",
		old:  `if p.Fence == 0 {`,
		new:  `if true {`,
		also: []edit{{File: "transport/auth/assignment.go", Old: `ended != nil && (*ended)(t.fence)`, New: `ended != nil && false`}},
		run:  "TestWorkerHandover", want: "G13", says: "accepts a publish of the ended assignment",
	},
	{
		name: "every fencing token that was ever issued stays valid",
		file: "raftstore/workers/read.go",
		old:  `if s.held[token] != nil {`,
		new:  `if true {`,
		run:  "TestWorkerHandover", want: "G13", says: "was accepted after one with token",
	},
	{
		name: "the final publish of a job that stops is refused",
		file: "raftstore/workers/read.go",
		old:  `if s.held[token] != nil {`,
		new:  `if t := s.held[token]; t != nil && !t.Phase.stopping() {`,
		run:  "TestWorkerFinalRun", want: "G13", says: "was refused before its assignment ended",
	},
	{
		name: "the job of a lost worker counts as saved",
		file: "raftstore/workers/final.go",
		old:  `saved := outcome == OutcomeFinished ||`,
		new:  `saved := outcome == OutcomeFinished || outcome == outcomeLost ||`,
		run:  "TestWorkerFinalRun", want: "G13", says: "no final run follows",
	},
	{
		name: "a visit while the job stops gets no final run",
		file: "raftstore/workers/final.go",
		old:  `t.Missed = true`,
		new:  ``,
		run:  "TestEveryEditIsSaved", in: "./raftstore/workers",
	},
	{
		name: "a job reads only the last of several unsaved occupancies",
		file: "raftstore/workers/read.go",
		old:  `one.SinceMs = t.UnsavedMs`,
		new:  ``,
		run:  "TestEveryEditIsSaved", in: "./raftstore/workers",
	},
	{
		name: "fencing tokens decrease",
		file: "raftstore/workers/assign.go",
		old:  `t.Token = s.next()`,
		new:  `t.Token = 1<<52 - s.next()`,
		run:  "TestWorkerHandover", want: "G13", says: "the fencing token does not increase",
	},
	{
		name: "a full worker gets another channel",
		file: "raftstore/workers/assign.go",
		old:  `w.tasks.Len() >= w.Capacity`,
		new:  `w.tasks.Len() > w.Capacity`,
		run:  "TestWorkerHandover", want: "G13", says: "exceeds its capacity",
	},
	{
		name: "the leader ends a worker's lease before the worker does",
		file: "raftstore/workers/leases.go",
		old:  `> w.LeaseMs;`,
		new:  `> w.LeaseMs/5;`,
		run:  "TestWorkerHandover", want: "G13", says: "two holders",
	},
	{
		name: "a channel that becomes occupied is not assigned",
		file: "raftstore/internal/fsm/state.go",
		old:  `s.workers.Occupy(t.app, t.name, t.timeMs)`,
		new:  ``,
		run:  "TestWorkerHandover", want: "G13", says: "has no holder",
	},
	{
		name: "an assignment outlives its vacated event",
		file: "raftstore/internal/fsm/state.go",
		old:  `s.workers.Vacate(t.app, t.name, t.timeMs)`,
		new:  ``,
		run:  "TestWorkerHandover", want: "G13", says: "have not ended",
	},
	{
		name: "a new leader grants workers no grace period",
		file: "raftstore/workers/leases.go",
		old:  `&lease{renewed: now, listed: now}`,
		new:  `&lease{listed: now}`,
		run:  "TestLeases", in: "./raftstore/workers", // in a cluster, a renewal may arrive before the leader's first check
	},
	{
		name: "a restored cluster repeats fencing tokens",
		file: "raftstore/workers/state.go",
		old:  `s.advance(nowMs)`,
		new:  ``,
		run:  "TestTokensIncreaseAcrossARestore", in: "./raftstore/workers",
	},
	{
		name: "persist does not raise the feature level",
		file: "cmd/node/internal/compat/compat.go",
		old:  `if f.Level >= u.Requested && f.inUse(u) {`,
		new:  `if false {`,
		run:  "TestContainment/downgrade", want: "G10",
	},
	{
		name: "commands do not wait for an overdue leadership check",
		file: "raftstore/priority.go",
		old:  `v != nil && time.Since(v.began) >= verifyPatience`,
		new:  `v != nil && false`,
		run:  "TestVerifyOvertakesABusyLog", in: "./raftstore", says: "the slowest check took",
	},
	{
		// Here a leader always has something to tell, and notices by that.
		name: "an idle leader answers in the place of its followers",
		file: "raftstore/internal/raftnet/quiet.go",
		old:  `		t.hold(id, tells)`,
		new: `		t.mu.Lock()
		known := t.told[id] == tells
		t.mu.Unlock()
		if known {
			resp.Term, resp.Success = args.Term, true
			return nil
		}`,
		run: "TestIdleLeaderThatIsCutOff", in: "./raftstore", want: `quiet_test\.go:\d+`,
	},
	{
		name: "an item that is queued at the end of the last turn stays there",
		file: "actor/turn/turn.go",
		old:  "wakes the components\n\t}\n\tt.wake()\n",
		new:  "wakes the components\n\t}\n",
		run:  "TestItemBehindTheLastLook", in: "./actor/turn", want: `turn_test\.go:\d+`,
	},
	{
		name: "a turn forgets what a full socket did not accept",
		file: "cluster/rawsocket/conn.go",
		old:  "c.rest = append(c.rest, b[n:]...)",
		new:  "_ = n",
		run:  "TestTurnsKeepOrder", in: "./cluster/link", want: `turns_test\.go:\d+`,
	},
}
