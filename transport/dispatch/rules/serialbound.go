package rules

import (
	"cmp"
	"strings"
	"time"

	"innkeeper/transport/dispatch"
)

// A time cannot separate a rule's own publishes from older ones if the clock has gone back. A rule that begins or is corrected meanwhile
// therefore also gets a position in the order of serials, dispatch.Start.SerialMs. No process assigns a serial below the floor with which it
// has started, so the position is the lowest floor of those that serve the rule. Once the clock has passed it, no serial can be lower.

const (
	// boundSuffix ends the name of a rule's position in the row of starts.
	boundSuffix = " serials"
	// noExclusion is the position that precedes all serials.
	noExclusion = 1
	// recentRule is how old a rule can be when a running node learns of its creation. Serials count as ahead beyond the same distance.
	recentRule = time.Minute
)

func isBoundName(name string) bool { return strings.HasSuffix(name, boundSuffix) }

// decideBounds gives the listed rules their positions, and adds those to proposed. The rules must have their corrected starts.
func (d *decision) decideBounds(recorded, proposed starts) {
	f, nowMs := d.facts, d.now.Cluster.UnixMilli()
	floorMs := max(f.FloorMs, noExclusion)
	serialsAreAhead := f.AheadUntilMs > nowMs || f.FloorMs > nowMs+recentRule.Milliseconds()
	bounds, added := map[string]int64{}, map[string]bool{}
	for i := range d.Rules {
		r := &d.Rules[i]
		if !dispatch.ReadsHistory(r.Source) {
			continue
		}
		wasAdded, listed := d.Memory.starts.added[correctionName(r)]
		r.Start.Added = wasAdded || !listed && serialsAreAhead && f.Phase == CaughtUp
		added[correctionName(r)] = r.Start.Added
		if r.Since == 0 && r.Start.Pending {
			continue
		}
		ms, known := d.Memory.starts.bounds[correctionName(r)]
		lower := func(to int64) { ms = min(to, cmp.Or(ms, to)) }
		name := startName(r) + boundSuffix
		if was, found := recorded[name]; found {
			lower(was)
		}
		replacedMs, corrected := d.replaced[correctionName(r)]
		switch {
		case corrected && f.SetBack.Inherited: // the earlier process may have had a lower floor
			lower(noExclusion)
		case corrected: // what was published for the rule before the correction follows its former start
			lower(min(floorMs, replacedMs))
		case !known && serialsAreAhead && d.isNew(r, recorded), ms > nowMs:
			lower(floorMs)
		}
		bounds[correctionName(r)] = ms
		if ms != 0 {
			r.Start.SerialMs, proposed[name] = ms, ms
		}
	}
	d.Memory.starts.bounds, d.Memory.starts.added = bounds, added
}

// isNew reports whether no earlier process can have stored a publish for a rule whose start this process sees for the first time.
func (d *decision) isNew(r *dispatch.Rule, recorded starts) bool {
	if _, found := recorded[startName(r)]; found {
		return false
	}
	if r.Since == 0 {
		return r.Start.Ms != 0 && !d.facts.SetBack.Inherited
	}
	return d.facts.Phase == CaughtUp && d.now.Cluster.Sub(time.UnixMilli(r.Since)).Abs() < recentRule
}

// noteReplaced records that this decision has corrected a start. name is a correctionName.
func (d *decision) noteReplaced(name string, startMs int64) {
	if d.replaced == nil {
		d.replaced = map[string]int64{}
	}
	d.replaced[name] = startMs
}
