package node

import (
	"time"

	"innkeeper/cluster"
	"innkeeper/transport/admin"
	"innkeeper/transport/dispatch"
)

// sources are where the metrics come from, read at each scrape.
func (b *boot) sources() admin.Sources {
	return admin.Sources{Node: b.nodeStats, Log: b.logStats, Rules: b.ruleStats, Links: b.linkStats, Limits: b.limitStats, Traffic: b.trafficStats, Certificates: b.node.certs.stats, Stored: b.storedStats, Clock: b.clockStats, FileStale: b.fileStale, Disk: b.diskStats}
}

func (b *boot) nodeStats() admin.NodeStats {
	g, h := b.gateway.Stats(), b.host.Stats()
	var lost uint64
	if count := b.node.opts.LostLogLines; count != nil {
		lost = count()
	}
	sent, dropped := b.node.tracer.Stats()
	return admin.NodeStats{
		SpansSent: sent, SpansDropped: dropped,
		LostLogLines: lost, Stalled: b.node.opts.CPU.Totals(),
		Connections: int(g.Connections), Attachments: int(g.Attachments),
		ChannelsOpen: h.Open, ChannelsOccupied: h.Occupied,
		PartitionsOpen: h.Serving, Rebuilding: h.Rebuilding, Uncopied: h.Uncopied,
		LeaseHeld:  b.cluster.LeaseHeld(),
		MessagesIn: g.MessagesIn, MessagesOut: g.Deliveries,
		MailboxFull: h.MailboxFull, OutboxFull: g.OverflowCloses,
	}
}

func (b *boot) logStats() admin.LogStats {
	s := b.store.Stats()
	return admin.LogStats{
		Leader: b.store.IsLeader(), Term: s.Term,
		LastIndex: s.LastIndex, CommitIndex: s.AppliedIndex, AppliedIndex: s.AppliedIndex,
		Commits: s.Commits.Count, CommitTime: s.Commits.Sum, Transitions: s.Proposed,
		FirstSeq: s.FirstEvent, LastSeq: s.LastEvent, Occupied: s.Occupied,
		StaleDetected: s.StaleDetected, DamageDiscarded: s.DamageDiscarded,
	}
}

func (b *boot) ruleStats() []admin.RuleStats {
	events := b.dispatcher.Status()
	out := rulesOf(events.Rules, true, events.Leading)
	return append(out, rulesOf(b.nodeRules().Status(), false, false)...)
}

// rulesOf are rules about events of the log, or those about messages, presence and occupancy, of which this node serves a part.
func rulesOf(rules []dispatch.RuleStatus, events, leading bool) (out []admin.RuleStats) {
	for _, r := range rules {
		failures := make(map[string]uint64, len(dispatch.FailureKinds))
		for _, kind := range dispatch.FailureKinds {
			failures[string(kind)] = r.ByKind[kind]
		}
		out = append(out, admin.RuleStats{
			App: r.App, Rule: r.Rule, Events: events, Lag: r.Lag, Leading: leading,
			LagTime:  time.Duration(r.LagSeconds * float64(time.Second)),
			LastSent: r.LastSent, Sent: r.Sent, Attempts: r.Attempts, Failures: failures,
			Skipped: r.Skipped, Gaps: r.Gaps, InBackoff: r.InBackoff, Paused: r.Paused, Parked: r.ParkedEvents,
		})
	}
	return out
}

func (b *boot) limitStats() (out []admin.LimitStats) {
	for _, s := range b.limits.States() {
		out = append(out, admin.LimitStats{
			Scope: s.Scope.Kind(), ID: s.Scope.ID(), Limit: s.Name.String(), Soft: s.Soft, Hard: s.Hard,
			Value: s.Value, Measured: !s.Name.Single(), Level: int(s.Level), Refused: s.Refused,
		})
	}
	return out
}

func (b *boot) linkStats() []admin.LinkStats { return linksOf(b.cluster.Status().Members) }

// linksOf has each other node once. While a restarted node joins, the members list its former boot too.
func linksOf(members []cluster.MemberStatus) (out []admin.LinkStats) {
	seen := map[string]bool{}
	for _, m := range members {
		if m.Link != "self" && m.Link != "relayed" && !seen[m.Node] {
			seen[m.Node] = true
			out = append(out, admin.LinkStats{Node: m.Node, Up: m.Link == "up", Relayed: m.Via != ""})
		}
	}
	return out
}

func (b *boot) trafficStats() admin.TrafficStats {
	s := b.cluster.Stats()
	return admin.TrafficStats{SentBytes: s.BytesSent, ReceivedBytes: s.BytesReceived, Broken: s.LinksBroken, Overflows: s.QueueOverflows}
}
