package meter

import (
	"slices"
	"strconv"
	"strings"
)

// Incarnations return the number of the current incarnation of an ID, starting at 1. Each incarnation has its own series, so that an app or
// account inherits neither the usage nor the used quota of a deleted one. A nil function always returns 1.
type Incarnations struct{ App, Account func(id string) int }

// OfApp returns the current incarnation of an app.
func (f Incarnations) OfApp(id string) int { return incarnationBy(f.App, id) }

// OfAccount returns the current incarnation of an account.
func (f Incarnations) OfAccount(id string) int { return incarnationBy(f.Account, id) }

func incarnationBy(f func(string) int, id string) int {
	if f == nil {
		return 1
	}
	return f(id)
}

// incarnationMark separates an ID from its incarnation in the name of a series. No ID contains it.
const incarnationMark = "#"

func withIncarnation(id string, incarnation int) string {
	if incarnation <= 1 {
		return id
	}
	return id + incarnationMark + strconv.Itoa(incarnation)
}

// cutIncarnation is the inverse of withIncarnation, for a name with a prefix.
func cutIncarnation(name, prefix string) (id string, incarnation int, ok bool) {
	if name, ok = strings.CutPrefix(name, prefix); !ok {
		return "", 0, false
	}
	id, number, marked := strings.Cut(name, incarnationMark)
	if marked {
		incarnation, _ = strconv.Atoi(number)
	}
	return id, max(incarnation, 1), true
}

// Account is one incarnation of an account.
type Account struct {
	ID          string `json:"id"`
	Incarnation int    `json:"incarnation"`
}

func (a Account) key() string { return withIncarnation(a.ID, a.Incarnation) }

// Series is the name of its series.
func (a Account) Series() string { return AccountSeries(a.key()) }

// AccountOfSeries is the inverse of Account.Series. ok is false for other series.
func AccountOfSeries(series string) (a Account, ok bool) {
	a.ID, a.Incarnation, ok = cutIncarnation(series, AccountSeries(""))
	return a, ok
}

// IncarnationSeries is the name of the series of one incarnation of an app.
func IncarnationSeries(app string, incarnation int) string {
	return AppSeries(withIncarnation(app, incarnation))
}

// AppOfSeries returns the app ID of the series of any incarnation. ok is false for other series.
func AppOfSeries(series string) (app string, ok bool) {
	app, _, ok = cutIncarnation(series, AppSeries(""))
	return app, ok
}

// Current returns the series of the current incarnation for the total or regional series of an app or account, and any other series unchanged.
func (f Incarnations) Current(series string) string {
	if region, total, ok := SplitRegionSeries(series); ok {
		return RegionSeries(region, f.Current(total))
	}
	if app, ok := AppOfSeries(series); ok {
		return IncarnationSeries(app, f.OfApp(app))
	}
	if account, ok := AccountOfSeries(series); ok {
		return Account{account.ID, f.OfAccount(account.ID)}.Series()
	}
	return series
}

// appSeries returns the series of an incarnation. Nodes count by app ID since their start, so a new series continues from the counters that
// the previous one has already recorded, and a series that has a successor never counts again.
func (ac *accrual) appSeries(app string, incarnation int) *series {
	for ac.state.find(IncarnationSeries(app, incarnation+1)) != nil {
		incarnation++
	}
	name := IncarnationSeries(app, incarnation)
	if ac.state.find(name) != nil {
		return ac.series(name)
	}
	s := ac.series(name)
	for n := incarnation - 1; n >= 1; n-- {
		if previous := ac.state.find(IncarnationSeries(app, n)); previous != nil {
			s.boots, s.account = slices.Clone(previous.boots), previous.account
			s.rewrite(true)
			break
		}
	}
	return s
}
