package meter

import (
	"cmp"
	"slices"
)

// A boot that stops gracefully sends a last report. Any other boot that falls silent may have counted usage that the cluster will learn late
// or never. Every board notices that, so that a new leader knows of its predecessor's failure.

// reportDelayMs is how much older than its sample a report may be.
const reportDelayMs = 1000

// Joined notes that a boot has become a member since the last sample. It may serve clients before its first report.
func (b *Board) Joined(id string, nowMs int64) {
	k := cmp.Or(b.boots[id], &boot{relayed: true}) // samples do not wait for it
	k.joined, k.heardMs = true, nowMs
	b.boots[id] = k
}

// Watching notes that this node is a member, so that all others report to it from the next second on. coreNodes has the node of each
// live boot that has a disk. Call it after Live.
func (b *Board) Watching(nowMs int64, coreNodes map[string]string) {
	fromMs := nowMs + 2*reportDelayMs
	b.watchingMs = min(cmp.Or(b.watchingMs, fromMs), fromMs)
	for id, k := range b.boots {
		k.coreNode = cmp.Or(k.coreNode, coreNodes[id])
		if k.coreNode != "" && k.goneMs != 0 && k.tick != 0 && k.owesReport() {
			b.firstCrash[k.coreNode] = cmp.Or(b.firstCrash[k.coreNode], id)
		}
	}
}

// EarlierFailures returns the failures that boots have reported, up to the time from which this board sees them itself.
func (b *Board) EarlierFailures() (periods []Period) {
	for id, k := range b.boots {
		if crashed, ok := b.firstCrash[k.coreNode]; ok && crashed != id {
			continue // it repeats what the crashed boot has reported, and adds that boot's whole lifetime
		}
		for _, p := range k.failures {
			periods = append(periods, p.Intersect(Period{ToMs: b.watchingMs}))
		}
	}
	return periods
}

// Finish notes that the last report of a boot is on the board.
func (b *Board) Finish(id string) {
	if k := b.boots[id]; k != nil {
		k.finished = true
	}
}

// Finished reports whether Finish was called for a boot that is still on the board.
func (b *Board) Finished(id string) bool { return b.boots[id] != nil && b.boots[id].finished }

// owesReport reports whether this board knows a boot as a member that would send a last report if it stopped.
func (k *boot) owesReport() bool { return (k.joined || k.heardMs != 0 && k.tick != 0) && !k.finished }

// unreported returns the time from a boot's last report until its death, or until a given time while it is a member.
func (k *boot) unreported(untilMs int64) Period {
	return Period{k.heardMs - reportDelayMs, cmp.Or(k.goneMs, untilMs) + reportDelayMs}
}

// Unanswered is Failures for a node that stops, and that only some boots have answered.
func (b *Board) Unanswered(answered []string) (periods []Period) {
	for id, k := range b.boots {
		if k.owesReport() && !slices.Contains(answered, id) {
			periods = append(periods, k.unreported(b.liveMs+lateMax))
		}
	}
	return periods
}

// Failures returns the times in which boots that are dead or have long been silent may have served clients without reporting it.
func (b *Board) Failures() (periods []Period) {
	for _, k := range b.boots {
		if k.owesReport() && (k.goneMs != 0 || k.n > 0 && k.lateMs != 0 && !k.isLate(b.liveMs)) {
			periods = append(periods, k.unreported(b.liveMs))
		}
	}
	return periods
}

// MayHaveFailed reports whether a member has been silent since before a time, but is not among the Failures yet. That time must not become
// final, because it may still get a gap.
func (b *Board) MayHaveFailed(beforeMs int64) bool {
	for _, k := range b.boots {
		if k.owesReport() && k.goneMs == 0 && k.heardMs < beforeMs && k.isLate(b.liveMs) {
			return true
		}
	}
	return false
}
