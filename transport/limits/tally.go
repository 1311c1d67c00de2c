package limits

import "iter"

// Tally adds up the usage of apps by limit. The zero value is empty, and it can be reused.
type Tally struct{ sums map[scopeLimit]int64 }

type scopeLimit struct {
	scope *scope
	name  Name
}

// Add counts what an app uses toward its own limit and that of its account.
func (t *Tally) Add(l *Limiter, n Name, value int64) {
	for _, s := range l.scopes() {
		if value == 0 || s.limits[n] == (Limit{}) {
			continue
		}
		if _, own := s.id.App(); own && value < s.limits[n].Near() {
			continue // nothing else adds to it
		}
		if t.sums == nil {
			t.sums = map[scopeLimit]int64{}
		}
		t.sums[scopeLimit{s, n}] += value
	}
}

// TakeNear yields the limits whose usage has reached the level Approaching, and empties the tally.
func (t *Tally) TakeNear() iter.Seq[Key] {
	return func(yield func(Key) bool) {
		defer clear(t.sums)
		for k, sum := range t.sums {
			if near := k.scope.limits[k.name].Near(); near > 0 && sum >= near && !yield(Key{k.scope.id, k.name}) {
				return
			}
		}
	}
}
