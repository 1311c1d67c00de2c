package quota

import (
	"iter"

	"innkeeper/transport/limits"
)

// EachPlanUser yields the apps and accounts that refer to a plan, in any order. The loop must not call the Enforcer.
func (p *policy) EachPlanUser(plan string) iter.Seq[limits.Scope] {
	return func(yield func(limits.Scope) bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		for scope := range p.users[plan] {
			if !yield(scope) {
				return
			}
		}
	}
}
