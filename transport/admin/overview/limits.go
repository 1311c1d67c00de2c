package overview

import (
	"cmp"
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/transport/admin"
	"innkeeper/transport/limits"
)

// addRaisedLimits sets the limits of a summary to all that are approaching or exceeded. The operator's own come first.
func (s *Service) addRaisedLimits(sum *admin.Summary) {
	sum.Limits = []admin.LimitState{}
	for _, k := range s.c.Limits.Raised() {
		state := s.limitState(k, s.c.Thresholds.Limits(k.Scope)[k.Name])
		switch state.Level {
		case limits.Approaching.String():
			sum.LimitsNear++
		case limits.Exceeded.String():
			sum.LimitsOver++
		default: // it has just recovered
			continue
		}
		sum.Limits = append(sum.Limits, state)
	}
	own := s.c.OwnAccounts()
	slices.SortStableFunc(sum.Limits, func(a, b admin.LimitState) int {
		exceeded := limits.Exceeded.String()
		return cmp.Or(trueFirst(slices.Contains(own, a.Account), slices.Contains(own, b.Account)), trueFirst(a.Level == exceeded, b.Level == exceeded))
	})
}

// addLimits cuts the raised limits to what a summary may have, or fills them up with others.
func (s *Service) addLimits(sum *admin.Summary) {
	for n := range limits.NumNames {
		sum.LimitsSet += s.c.Thresholds.CountWith(n)
	}
	sum.Limits = sum.Limits[:min(len(sum.Limits), admin.LimitsShown)]
	raised := sum.Limits
	for _, scope := range s.c.Limits.List(tables.Range{Prefix: "a", Limit: admin.LimitsShown}) { // "account/" and "app/"
		for n, limit := range s.c.Thresholds.Limits(scope) {
			k := limits.Key{Scope: scope, Name: limits.Name(n)}
			same := func(l admin.LimitState) bool {
				return l.ID == scope.ID() && l.Scope == scope.Kind() && l.Limit == k.Name.String()
			}
			if len(sum.Limits) == admin.LimitsShown {
				return
			}
			if limit != (limits.Limit{}) && !slices.ContainsFunc(raised, same) {
				sum.Limits = append(sum.Limits, s.limitState(k, limit))
			}
		}
	}
}

func (s *Service) limitState(k limits.Key, limit limits.Limit) admin.LimitState {
	u := s.c.Limits.Usage(k)
	state := admin.LimitState{
		Scope: k.Scope.Kind(), ID: k.Scope.ID(), Account: k.Scope.ID(), Limit: k.Name.String(), Unit: k.Name.Unit(),
		Value: u.Value, Soft: limit.Soft, Hard: limit.Hard, Level: u.Level.String(), SinceMs: u.SinceMs,
	}
	if app, ok := k.Scope.App(); ok {
		state.Account = s.c.AccountOf(app)
	}
	if limit.Soft == 0 && !k.Name.Single() {
		state.DefaultSoft = limit.Near()
	}
	return state
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
