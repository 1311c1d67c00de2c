package overview

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"innkeeper/transport/admin"
	"innkeeper/transport/dispatch"
)

// Rules is dispatch.Status with the rules that all nodes serve.
type Rules struct {
	Leading bool         `json:"leading"`
	Rules   []ruleStatus `json:"rules"`
}

type ruleStatus struct {
	dispatch.RuleStatus
	Owners int `json:"owners,omitempty"` // nodes whose counts these are the sum of; 0 for a rule that one node serves

	State       dispatch.State `json:"state"`
	StateDetail string         `json:"state_detail,omitempty"`
}

// Rules is how the rules fare as far as this node knows; of those that all nodes serve, each node tells its part.
func (s *Service) Rules(ctx context.Context) Rules {
	members := s.c.Cluster.Status().Members
	return combined(s.c.Rules.Status(), tapsOf(members, s.ask(ctx, s.c.Cluster.Self().Boot, members)))
}

// tapsOf are the rules that each node serves for its own channels, by node: one that has restarted is listed twice for a while.
func tapsOf(members []admin.Member, answers []*figures) map[string][]dispatch.RuleStatus {
	taps := map[string][]dispatch.RuleStatus{}
	for i, f := range answers {
		if f != nil {
			taps[members[i].Node] = f.Taps
		}
	}
	return taps
}

// combined adds the rules that each node serves for its own channels to those of the node that sends events.
func combined(sends dispatch.Status, taps map[string][]dispatch.RuleStatus) Rules {
	out := Rules{Leading: sends.Leading, Rules: []ruleStatus{}}
	for _, r := range sends.Rules {
		out.Rules = append(out.Rules, ruleStatus{RuleStatus: r})
	}
	type id struct{ app, rule string }
	sums := map[id]*ruleStatus{}
	for _, node := range taps {
		for i := range node {
			key := id{node[i].App, node[i].Rule}
			if sums[key] == nil {
				sums[key] = &ruleStatus{RuleStatus: dispatch.RuleStatus{App: key.app, Rule: key.rule, Format: node[i].Format, Target: node[i].Target, Hook: node[i].Hook}}
			}
			sums[key].Merge(&node[i])
			sums[key].Owners++
		}
	}
	first := len(out.Rules)
	for _, r := range sums {
		out.Rules = append(out.Rules, *r)
	}
	slices.SortFunc(out.Rules[first:], func(a, b ruleStatus) int {
		return cmp.Or(strings.Compare(a.App, b.App), strings.Compare(a.Rule, b.Rule))
	})
	for i := range out.Rules {
		if r := &out.Rules[i]; out.Leading || r.Owners > 0 {
			r.State, r.StateDetail = r.RuleStatus.State()
		} else {
			r.State, r.StateDetail = dispatch.StateUnknown, "no node is delivering"
		}
	}
	return out
}

// delivered returns the rules whose state is known.
func (r *Rules) delivered() (list []dispatch.RuleStatus) {
	for i := range r.Rules {
		if r.Rules[i].State != dispatch.StateUnknown {
			list = append(list, r.Rules[i].RuleStatus)
		}
	}
	return list
}

// cut leaves as many rules as a summary may have, those that fail first and then those whose events wait longest. It returns how many
// there were, and how many of them fail.
func (r *Rules) cut() (set, failing int) {
	wait := func(one *ruleStatus) float64 {
		if one.State == dispatch.StatePaused || one.State == dispatch.StateFailing {
			return math.Inf(1)
		}
		return one.LagSeconds
	}
	for i := range r.Rules {
		if math.IsInf(wait(&r.Rules[i]), 1) {
			failing++
		}
	}
	set = len(r.Rules)
	if set > admin.RulesShown {
		slices.SortStableFunc(r.Rules, func(a, b ruleStatus) int { return cmp.Compare(wait(&b), wait(&a)) })
		r.Rules = r.Rules[:admin.RulesShown]
	}
	return set, failing
}
