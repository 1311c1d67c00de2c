package events

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
)

// FiltersTable has a row for each rule that has run, with the channels that it selects and those that it has selected before. The key is
// the name of the rule's cursor.
//
// The row needs no feature level. If a leader ignores it, the next one only sees a change later than it happened.
const FiltersTable = "rule-filters"

// formerFiltersMax is how many earlier filters a rule remembers.
const formerFiltersMax = 16

// filter is the part of a rule that selects channels.
type filter struct {
	Channels string `json:"channels,omitempty"`
	// These belong to a Pusher webhook.
	Prefix    string `json:"prefix,omitempty"`
	Suffix    string `json:"suffix,omitempty"`
	Encrypted bool   `json:"encrypted,omitempty"`
}

func filterOf(r *dispatch.Rule) filter {
	f := filter{Prefix: r.Pusher.Prefix, Suffix: r.Pusher.Suffix, Encrypted: r.Pusher.Encrypted}
	if r.Channels != nil {
		f.Channels = r.Channels.String()
	}
	return f
}

// formerFilter was in effect for the events up to a seq.
type formerFilter struct {
	filter
	Until uint64 `json:"until"`
}

// filters is the value of a row.
type filters struct {
	Current filter         `json:"current"`
	Former  []formerFilter `json:"former,omitempty"` // oldest first
}

// change returns the filters after a change that follows the event with the seq last.
func (f filters) change(next filter, last uint64) filters {
	former := slices.DeleteFunc(slices.Clone(f.Former), func(old formerFilter) bool { return old.filter == f.Current })
	former = append(former, formerFilter{f.Current, last})
	return filters{Current: next, Former: former[max(len(former)-formerFiltersMax, 0):]}
}

// selector returns the test for the events that a rule sends. It includes the end of each state whose beginning a former filter has
// selected, because the target would otherwise keep that state forever.
func (f filters) selector(rule *dispatch.Rule) func(*dispatch.Event) bool {
	type formerRule struct {
		dispatch.Rule
		until uint64
	}
	var former []formerRule
	for _, old := range f.Former {
		pattern, err := regexp.Compile(old.Channels)
		if err != nil {
			continue
		}
		r := formerRule{*rule, old.Until}
		r.Channels, r.Pusher.Prefix, r.Pusher.Suffix, r.Pusher.Encrypted = pattern, old.Prefix, old.Suffix, old.Encrypted
		former = append(former, r)
	}
	return func(e *dispatch.Event) bool {
		if rule.Matches(e) {
			return true
		}
		for i := range former {
			if r := &former[i]; rule.After < e.Ends && e.Ends <= r.until && r.Matches(e) {
				return true
			}
		}
		return false
	}
}

// storedFilters returns a rule's row, if it has a readable one.
func (c *Config) storedFilters(rule *dispatch.Rule) (f filters, ok bool) {
	row, exists := c.row(FiltersTable, rule.Cursor())
	ok = exists && json.Unmarshal(row.Value, &f) == nil
	return f, ok
}

// recordFilter stores the rule's filter before it selects an event, and returns the result. created means that the rule is new.
func (d *driver) recordFilter(created bool) (filters, error) {
	c, current := d.config, filterOf(&d.Rule)
	f, stored := c.storedFilters(&d.Rule)
	switch {
	case c.Parked == nil || d.Rule.Deliver != nil:
		return filters{}, nil
	case !stored || created:
		f = filters{Current: current}
	case f.Current == current:
		return f, nil
	default:
		_, last, _ := c.Log.Read(d.Rule.App, 0, 0)
		f = f.change(current, last)
	}
	value, _ := json.Marshal(f) // strings and numbers always encode
	return f, c.retry(d.Parent, "store a filter", func(ctx context.Context) error {
		_, err := c.Parked.Put(ctx, tables.Put{Table: FiltersTable, Key: d.Rule.Cursor(), Value: value})
		if errors.Is(err, tables.ErrInvalid) {
			d.Warn("the rule's channels pattern is too long to store, so narrowing it may leave channels occupied at the target; shorten it", "err", err)
			return nil
		}
		return err
	})
}
