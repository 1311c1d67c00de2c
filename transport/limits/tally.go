package limits

// Tally finds the limits whose usage has reached the level Approaching. U is what one app uses. An app whose usage has not changed costs one
// comparison. A Tally is not safe for concurrent use.
type Tally[U comparable] struct {
	limiters *Limiters
	names    []Name
	value    func(U, Name) int64

	revision uint64        // of the limits that sums were made for
	last     map[string]U  // by app
	sums     map[Key]int64 // of the accounts that have a limit
}

// NewTally returns a Tally of the limits with some names. value returns how much of a limit an app uses, and 0 for the zero U.
func NewTally[U comparable](limiters *Limiters, value func(U, Name) int64, names ...Name) *Tally[U] {
	return &Tally[U]{limiters: limiters, names: names, value: value, sums: map[Key]int64{}}
}

// Update takes the usage of all apps, which must not be modified afterwards. It returns the limits that are nearly used up, and may repeat
// one. It may omit a limit if neither that nor its usage has changed since the previous call.
func (t *Tally[U]) Update(usage map[string]U) (near []Key) {
	var revision uint64
	for _, n := range t.names {
		revision += t.limiters.Revision(n)
	}
	if revision != t.revision {
		t.revision, t.last = revision, nil
		clear(t.sums)
	}
	var changed []accountLimit
	var none U
	kept := 0
	for app, is := range usage {
		was, known := t.last[app]
		if known {
			kept++
		}
		if was != is {
			near, changed = t.change(app, was, is, near, changed)
		}
	}
	if kept < len(t.last) {
		for app, was := range t.last {
			if _, stays := usage[app]; !stays {
				near, changed = t.change(app, was, none, near, changed)
			}
		}
	}
	t.last = usage
	for _, c := range changed {
		if t.sums[c.Key] >= c.near {
			near = append(near, c.Key)
		}
	}
	return near
}

type accountLimit struct {
	Key
	near int64
}

// change applies the change of one app. It appends the app's limits that are nearly used up, and those of its account that are affected.
func (t *Tally[U]) change(app string, was, is U, near []Key, changed []accountLimit) ([]Key, []accountLimit) {
	for _, s := range t.limiters.Of(app).scopes() {
		_, own := s.id.App()
		for _, n := range t.names {
			k, threshold, value := Key{s.id, n}, s.limits[n].Near(), t.value(is, n)
			difference := value - t.value(was, n)
			switch {
			case threshold <= 0 || difference == 0:
			case !own:
				if t.sums[k] += difference; t.sums[k] == 0 {
					delete(t.sums, k)
				}
				changed = append(changed, accountLimit{k, threshold})
			case value >= threshold:
				near = append(near, k)
			}
		}
	}
	return near, changed
}
