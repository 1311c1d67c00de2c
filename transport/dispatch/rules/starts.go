package rules

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/messages"
)

// A rule of the configuration file has no time of creation, so it would receive what other rules have left undelivered, even deleted ones. The
// partition log therefore records when each such rule was first served. An app gets its row with its first message or presence rule, and
// keeps it. The rules that it has at that time have no start, because an earlier release may have left messages for them.
//
// The row also has the starts of the rules that were created through the API, because a rule of the file can take one over with its backlog.

// startSlack allows for the differences between the nodes' estimates of cluster time.
const startSlack = time.Second

// starts is an app's row. It has the Unix time in ms, or 0, of each rule, by startName.
type starts map[string]int64

func startName(r *dispatch.Rule) string { return r.ID + " " + r.Source }

// startsInRow reports whether the row has the start of a rule. A Pusher webhook has it in its identity.
func startsInRow(r *dispatch.Rule) bool {
	return dispatch.ReadsHistory(r.Source) && r.Format != dispatch.Pusher
}

type startMemory struct {
	rules map[string]servedRule // by startName
	dated map[string]datedRule  // by correctionName
	// bounds has dispatch.Start.SerialMs, which may be 0, by correctionName.
	bounds map[string]int64
	// added has dispatch.Start.Added, by correctionName.
	added map[string]bool
	// latestMs is the latest start that the decision has compared with the clock.
	latestMs int64
	// pruned is set once the row has had only the latest rules. The node then removes no more, because nodes whose files differ would undo
	// each other's writes forever.
	pruned bool
}

// servedRule is what all versions of a rule share.
type servedRule struct {
	since  int64     // see dispatch.Rule.Since
	served time.Time // when this process began to serve it
	start  dispatch.Start
}

// decideStarts gives the listed rules their starts, and records those on the local disk and in the partition log.
func (d *decision) decideStarts() {
	f, m := d.facts, &d.Memory.starts
	var recorded starts
	hasRow := json.Unmarshal(f.Starts.Value, &recorded) == nil
	d.noteServed()
	m.latestMs = 0
	proposed, pending := starts{}, false
	for name, r := range m.rules {
		if r.start.Pending && d.isMisdated(recorded[name]) {
			d.noteReplaced(versionedName(name, 0), recorded[name])
		}
		if r.start.Pending && f.Settled {
			r.start = dispatch.Start{}
			if hasRow {
				r.start.Ms = recorded.lowered(name, d.firstServedMs(name, r.served))
			}
			m.rules[name] = r
		}
		if d.isMisdated(r.start.Ms) {
			if r.since == 0 {
				d.noteReplaced(versionedName(name, 0), r.start.Ms)
			}
			r.start = dispatch.Start{Ms: max(d.notAfterSetBack(d.inCluster(r.served)).Add(-startSlack).UnixMilli(), 0), Corrected: r.since == 0}
			m.rules[name] = r
		}
		proposed[name], pending = r.start.Ms, pending || r.start.Pending
	}
	readsHistory := false
	for i := range d.Rules {
		r := &d.Rules[i]
		readsHistory = readsHistory || dispatch.ReadsHistory(r.Source)
		if startsInRow(r) {
			r.Start = m.rules[startName(r)].start
		}
	}
	d.correctSince(recorded, proposed)
	d.decideBounds(recorded, proposed)
	m.pruned = m.pruned && !f.Changed && len(m.rules) == len(f.Memory.starts.rules)
	// A broken rule may have lost its source, and an app that this node lacks may be in another node's file.
	hasBroken := slices.ContainsFunc(d.Rules, func(r dispatch.Rule) bool { return r.State == dispatch.Broken })
	next := recorded.next(proposed, !m.pruned && !hasBroken && f.App.Origin != Absent)
	switch {
	case pending:
		d.Unsettled = true
	case !maps.Equal(next, recorded), readsHistory && !hasRow:
		value, _ := json.Marshal(next) // numbers always encode
		d.write(Write{tables.Put{Table: messages.CountTable, Key: messages.StartsKey(f.App.ID), Value: value}, f.Starts.Version})
	default:
		m.pruned = hasRow && f.Phase != Starting
		// The local times would be too early if a rule were deleted and added again while this node is down.
		for name := range d.Local.FirstServed {
			d.Local.FirstServed[name] = 0
		}
	}
}

// noteServed makes Memory and Local follow the listed rules. It gives both new maps.
func (d *decision) noteServed() {
	rules, firstServed := map[string]servedRule{}, map[string]int64{}
	for i := range d.Rules {
		r := &d.Rules[i]
		if !startsInRow(r) {
			continue
		}
		name := startName(r)
		served, known := d.Memory.starts.rules[name]
		if !known || served.since != r.Since {
			start := dispatch.Start{Ms: messages.SinceOf(r, d.now.Local), Pending: r.Since == 0}
			served = servedRule{since: r.Since, served: d.now.Local, start: start}
		}
		rules[name] = served
		if r.Since != 0 {
			continue
		}
		ms, stored := d.Local.FirstServed[name]
		if !stored {
			ms = d.now.Local.UnixMilli()
		}
		firstServed[name] = ms
	}
	d.Durable = !maps.Equal(firstServed, d.Local.FirstServed)
	d.Memory.starts.rules, d.Local.FirstServed = rules, firstServed
}

// firstServedMs returns the start that this node proposes for a rule, in cluster time. An earlier process may have served the rule, and
// crashed before it recorded that, so the start is no later than the commit of the file, or than the local record.
func (d *decision) firstServedMs(name string, served time.Time) int64 {
	inCluster := func(local time.Time) int64 { return d.now.Earliest.Add(local.Sub(d.now.Local)).UnixMilli() }
	ms := inCluster(served)
	if committed := d.facts.FileCommittedMs; committed != 0 {
		ms = min(ms, committed)
	}
	if first := d.Local.FirstServed[name]; first != 0 {
		ms = min(ms, inCluster(time.UnixMilli(first)))
	}
	return max(ms-startSlack.Milliseconds(), 0)
}

// lowered returns the start of a rule for which a node proposes one. A recorded start is only lowered, because a later one would skip messages.
func (recorded starts) lowered(name string, ms int64) int64 {
	if was, found := recorded[name]; found && was <= ms+startSlack.Milliseconds()/2 {
		return was
	}
	return ms
}

// next returns the row for the starts that a node proposes. prune removes the other rules.
func (recorded starts) next(proposed starts, prune bool) starts {
	next := starts{}
	if !prune {
		maps.Copy(next, recorded)
	}
	for name, ms := range proposed {
		next[name] = recorded.lowered(name, ms)
		if isBoundName(name) { // a position has no slack
			next[name] = min(next[name], ms)
		}
	}
	return next
}
