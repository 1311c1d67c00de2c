package meter

import (
	"slices"
	"strconv"
	"strings"
)

// Incarnations returns the number of the current incarnation of an app ID, starting at 1. Each incarnation has its own series, so that an
// app inherits neither the usage nor the used quota of a deleted one. A nil function always returns 1.
type Incarnations func(app string) int

// incarnationMark separates an app's ID from its incarnation in the name of a series. No ID contains it.
const incarnationMark = "#"

func (f Incarnations) of(app string) int {
	if f == nil {
		return 1
	}
	return f(app)
}

func incarnationSeries(app string, incarnation int) string {
	if incarnation <= 1 {
		return AppSeries(app)
	}
	return AppSeries(app) + incarnationMark + strconv.Itoa(incarnation)
}

// AppOfSeries returns the app ID of the series of any incarnation. ok is false for other series.
func AppOfSeries(series string) (app string, ok bool) {
	if app, ok = strings.CutPrefix(series, AppSeries("")); !ok {
		return "", false
	}
	app, _, _ = strings.Cut(app, incarnationMark)
	return app, true
}

// Current returns the series of the current incarnation for the total or regional series of an app, and any other series unchanged.
func (f Incarnations) Current(series string) string {
	if region, total, ok := SplitRegionSeries(series); ok {
		return RegionSeries(region, f.Current(total))
	}
	if app, ok := AppOfSeries(series); ok {
		return incarnationSeries(app, f.of(app))
	}
	return series
}

// appSeries returns the series of an incarnation. Nodes count by app ID since their start, so a new series continues from the counters that
// the previous one has already recorded.
func (m *Meter) appSeries(nowMs int64, app string, incarnation int) *series {
	name := incarnationSeries(app, incarnation)
	if s := m.chunk(name).series[name]; s != nil {
		return s
	}
	s := m.series(nowMs, name)
	for n := incarnation - 1; n >= 1; n-- {
		earlier := incarnationSeries(app, n)
		if previous := m.chunk(earlier).series[earlier]; previous != nil {
			s.boots = slices.Clone(previous.boots)
			s.touch(true, deltaRow)
			break
		}
	}
	return s
}
