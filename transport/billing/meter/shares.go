package meter

import (
	"context"
	"slices"
	"strings"
)

// A share is the part of an app's usage that belongs to one account. Only apps that have moved have shares. A share is in the chunk of its
// app, so both are always committed together, and every message is in exactly one share.
const sharePrefix = "s/"

// initialShare is the owner in the name of the share that has the usage before the first move. It begins as a copy of the app's running
// intervals. For earlier intervals, the app's own rows take its place.
const initialShare = "*"

func shareName(owner, app string) string { return sharePrefix + owner + "/" + app }

func isShare(name string) bool { return strings.HasPrefix(name, sharePrefix) }

// placement returns the name that determines the chunk of a series.
func placement(name string) string {
	if rest, ok := strings.CutPrefix(name, sharePrefix); ok {
		_, name, _ = strings.Cut(rest, "/")
	}
	return name
}

// shareSeries returns an account's share of an app's series, which has not been visited in this round.
func (ac *accrual) shareSeries(app *series, account Account) *series {
	if !app.shared {
		app.shared = true
		app.rewrite(true)
		if name := shareName(initialShare, app.name); ac.state.find(name) == nil {
			initial := &series{atMs: app.atMs, last: app.last, now: app.now, quarter: app.quarter}
			ac.adopt(name, initial)
			initial.rewrite(true)
		}
	}
	share := ac.seriesFrom(app.atMs, shareName(account.key(), app.name))
	share.rewrite(true)
	return share
}

// SeriesOfShares returns the series that Archive.Shares reads, and which its plan must therefore cover.
func SeriesOfShares(app string, accounts []Account) []string {
	names := []string{app, shareName(initialShare, app)}
	for _, account := range accounts {
		if name := shareName(account.key(), app); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Shares divides the usage of an app's series in a period. initial is the usage before its first move at movedMs, and later has that of
// each of the accounts, which must include all to which it has moved.
func (a *Archive) Shares(ctx context.Context, app string, accounts []Account, movedMs int64, plan Plan) (initial *Row, later map[Account]*Row, err error) {
	initial, later = new(Row), map[Account]*Row{}
	sums := map[string]*Row{shareName(initialShare, app): initial}
	for _, account := range accounts {
		later[account] = new(Row)
		sums[shareName(account.key(), app)] = later[account]
	}
	ctx = WithProgress(ctx, func(float64) {}) // one app is no measure of an export
	// The app and its shares come from one version of the state, so a concurrent move cannot make later usage appear to be initial.
	var whole []Entry
	divided := map[packed]bool{}
	err = a.eachEntry(ctx, SeriesOfShares(app, accounts), plan.spans, func(name string, e *Entry) {
		if name == app {
			whole = append(whole, *e)
			return
		}
		divided[packed{e.Unit, e.StartMs}] = true
		sums[name].Merge(&e.Row)
	})
	for i := range whole {
		e := &whole[i]
		// After the move, an interval can also lack shares because they were lost. Its account is then unknown.
		unknown := e.Unit.End(e.StartMs) > movedMs && slices.ContainsFunc(plan.Missing, func(p Period) bool { return p.contains(e.StartMs) })
		if !divided[packed{e.Unit, e.StartMs}] && !unknown {
			initial.Merge(&e.Row)
		}
	}
	return initial, later, err
}
