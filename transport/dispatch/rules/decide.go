package rules

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch"
)

// decision is a plan while it is being made.
type decision struct {
	Plan
	facts *Facts
	now   Now

	replaced map[string]int64 // the starts that it has corrected, by correctionName
}

// Decide returns the plan for an app. It is pure, and does not modify the facts.
func Decide(f Facts, now Now) Plan {
	d := &decision{Plan: Plan{Local: f.Local, Memory: f.Memory}, facts: &f, now: now}
	d.noteBootCursors()
	if f.App.Origin == Removed || f.App.Origin == Unlisted {
		d.drain()
		d.keep(dispatch.AnyRule)
	} else {
		for _, r := range f.App.Rules {
			d.serve(r)
		}
		d.serveWebhooks()
		d.decideStarts()
		d.rememberSettings()
	}
	d.Memory.rules = d.Rules
	return d.Plan
}

// serve lists a rule in its state, unless it has no progress.
func (d *decision) serve(r Definition) {
	switch {
	case !r.Disabled && r.Reason != "":
		r.State = dispatch.Broken
	case !r.Disabled:
		r.State = dispatch.Running
	case !dispatch.OnEveryNode(r.Source):
		r.State = dispatch.Kept
	case d.now.Cluster.Before(r.HoldsUntil):
		r.State = dispatch.Holding
		d.decideAgain(d.now.Local.Add(r.HoldsUntil.Sub(d.now.Cluster)))
	default:
		return
	}
	d.Rules = append(d.Rules, r.Rule)
}

// keep protects the progress of an event rule that the app does not define.
func (d *decision) keep(id string) {
	d.Rules = append(d.Rules, dispatch.Rule{App: d.facts.App.ID, ID: id, State: dispatch.Kept})
}

func (d *decision) lists(id string) bool {
	return slices.ContainsFunc(d.Rules, func(r dispatch.Rule) bool { return r.ID == id })
}

func (d *decision) decideAgain(at time.Time) {
	if d.Next.IsZero() || at.Before(d.Next) {
		d.Next = at
	}
}

// write asks for a write, or for the facts that allow it.
func (d *decision) write(w Write) {
	if d.facts.Settled {
		d.Log = append(d.Log, w)
	} else {
		d.Unsettled = true
	}
}
