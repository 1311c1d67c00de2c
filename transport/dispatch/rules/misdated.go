package rules

import (
	"fmt"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/messages"
)

// A start that is ahead of the clock was taken from a wrong date, and would exclude the rule's own messages. It is replaced by the time at
// which this process began to serve the rule, as the corrected clock shows it. The app's row keeps that, because a later process would choose
// a later time, or find that the clock has reached the wrong one.

// clockCheckPeriod is how soon a Keeper notices that the clock has gone back.
const clockCheckPeriod = time.Second

// datedRule is what all versions of a rule with dispatch.Rule.Since share.
type datedRule struct {
	served      time.Time // when this process began to serve it
	correctedMs int64     // or 0
}

// correctionName is the name of a rule's corrected start in the row. It does not apply to a later rule with the same ID.
func correctionName(r *dispatch.Rule) string { return versionedName(startName(r), r.Since) }

func versionedName(name string, since int64) string { return fmt.Sprint(name, " ", since) }

// inCluster converts an earlier reading of the local clock by its monotonic part.
func (d *decision) inCluster(local time.Time) time.Time {
	return d.now.Cluster.Add(local.Sub(d.now.Local))
}

// notAfterSetBack returns the earlier of a cluster time and the one to which the clock has gone back.
func (d *decision) notAfterSetBack(t time.Time) time.Time {
	if ms := d.facts.SetBack.ToMs; ms != 0 && ms < t.UnixMilli() {
		return time.UnixMilli(ms)
	}
	return t
}

// isAhead reports whether a start is in the future, or was when the clock went back.
func (d *decision) isAhead(startMs int64) bool {
	return startMs > d.notAfterSetBack(d.now.Cluster).UnixMilli()
}

// isMisdated reports whether a start is in the future. Until the facts are settled, this node's clock may be the wrong one.
func (d *decision) isMisdated(startMs int64) bool {
	ahead := d.isAhead(startMs)
	d.Memory.starts.latestMs = max(d.Memory.starts.latestMs, startMs)
	d.Unsettled = d.Unsettled || ahead && !d.facts.Settled
	return ahead && d.facts.Settled
}

// correctSince gives a corrected start to the listed rules whose Since has a wrong date, and adds it to proposed.
func (d *decision) correctSince(recorded, proposed starts) {
	dated := map[string]datedRule{}
	for i := range d.Rules {
		r := &d.Rules[i]
		if r.Since == 0 || !dispatch.ReadsHistory(r.Source) {
			continue
		}
		name := correctionName(r)
		own, known := d.Memory.starts.dated[name]
		if !known {
			own.served = d.now.Local
		}
		if ms, found := recorded[name]; found && (own.correctedMs == 0 || ms < own.correctedMs) {
			own.correctedMs = ms
		}
		startMs := messages.SinceOf(r, time.UnixMilli(r.Since))
		if own.correctedMs != 0 {
			startMs = own.correctedMs
		}
		if d.isMisdated(startMs) {
			d.noteReplaced(name, startMs)
			own.correctedMs = max(messages.SinceOf(r, d.notAfterSetBack(d.inCluster(own.served))), 1)
			startMs = own.correctedMs
		}
		if own.correctedMs != 0 {
			r.Start, proposed[name] = dispatch.Start{Ms: own.correctedMs, Corrected: true}, own.correctedMs
		}
		r.Start.Pending = !d.facts.Settled && d.isAhead(startMs) // the row may have a correction that this node has not applied yet
		dated[name] = own
	}
	d.Memory.starts.dated = dated
}

// clockWatch notices that cluster time has gone back.
type clockWatch struct {
	at     time.Time // only its monotonic reading is used
	unixMs int64
}

// wentBack takes simultaneous readings of both clocks, and compares them with the previous ones.
func (w *clockWatch) wentBack(at time.Time, unixMs int64) bool {
	expectedMs := w.unixMs + at.Sub(w.at).Milliseconds()
	w.at, w.unixMs = at, unixMs
	return unixMs < expectedMs-startSlack.Milliseconds()
}

// checkClock decides again for all apps if the clock has gone back, and reports whether it has.
func (k *Keeper) checkClock() bool {
	if !k.watch.wentBack(time.Now(), k.cfg.Clock.Now().UnixMilli()) {
		return false
	}
	k.redecideAll()
	return true
}
