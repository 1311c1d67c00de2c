package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"innkeeper/channel/frame"
)

// sorts are the values of parameter sort, each with the value that it ranks by, highest first. Names break ties.
var sorts = map[string]func(*frame.Listed) uint64{
	"connections": byCount(int(frame.Connections)), "publishers": byCount(int(frame.Publishers)), "subscribers": byCount(int(frame.Subscribers)),
	"presenceConnections": byCount(int(frame.PresenceConnections)), "presenceMembers": byCount(int(frame.PresenceMembers)),
	"presenceSubscribers": byCount(int(frame.PresenceSubscribers)),
	"objectPublishers":    byCount(int(frame.ObjectPublishers)), "objectSubscribers": byCount(int(frame.ObjectSubscribers)),
	"messages": func(l *frame.Listed) uint64 { return l.Traffic.Messages },
	"bytes":    func(l *frame.Listed) uint64 { return l.Traffic.Bytes },
	"name":     func(*frame.Listed) uint64 { return 0 },
}

func byCount(i int) func(*frame.Listed) uint64 {
	return func(l *frame.Listed) uint64 { return uint64(max(l.Counts[i], 0)) }
}

// rankStep is how many channels are asked for at a time.
const rankStep = 16_384

// ranking is a question for channels in an order of their own. It looks at all that are open, and keeps no more than a page.
type ranking struct {
	app, prefix, contains string                     // contains: in lower case
	native                string                     // contains, if it is read as a part of a Pusher name
	value                 func(*frame.Listed) uint64 // from sorts
	only                  func(*frame.Listed) bool   // a further filter, or nil
	after                 *frame.Position
	limit                 int
}

// place is where a channel is in the order, for cursors.
func (q *ranking) place(l *frame.Listed) frame.Position {
	return frame.Position{Hash: q.value(l), App: l.App, Name: l.Name}
}

// before orders places: the highest value first, then names, then apps.
func before(a, b frame.Position) int {
	return cmp.Or(cmp.Compare(b.Hash, a.Hash), strings.Compare(a.Name, b.Name), strings.Compare(a.App, b.App))
}

// wants reports whether a channel belongs to the answer, on whatever page.
func (q *ranking) wants(l *frame.Listed) bool {
	if q.only != nil && !q.only(l) {
		return false
	}
	if q.contains == "" {
		return true
	}
	name := strings.ToLower(l.Name)
	return strings.Contains(name, q.contains) || q.native != "" && strings.Contains(name, q.native)
}

// ranked answers a ranking: a page, how many channels there are on all pages, and whether there are more behind it.
func (h *handler) ranked(ctx context.Context, q *ranking) (page []frame.Listed, total int, more bool, err error) {
	select { // one at a time: each looks at every channel
	case h.rank <- struct{}{}:
		defer func() { <-h.rank }()
	case <-ctx.Done():
		return nil, 0, false, errors.New("too many channel searches are running; try again")
	}
	var last *frame.Position // of a full page: what is behind it need not be sorted
	keep := func() {
		slices.SortFunc(page, func(a, b frame.Listed) int { return before(q.place(&a), q.place(&b)) })
		more = more || len(page) > q.limit
		if page = page[:min(len(page), q.limit)]; len(page) == q.limit {
			last = new(q.place(&page[q.limit-1]))
		}
	}
	var at frame.Position
	for {
		listed, next, err := h.List(ctx, q.app, at, q.prefix, rankStep)
		if err != nil {
			return nil, 0, false, err
		}
		for i := range listed {
			l := &listed[i]
			if !q.wants(l) {
				continue
			}
			total++
			if q.after != nil && before(*q.after, q.place(l)) >= 0 {
				continue
			}
			if last != nil && before(*last, q.place(l)) < 0 {
				more = true
				continue
			}
			if page = append(page, *l); len(page) >= 4*q.limit {
				keep()
			}
		}
		if next == nil {
			keep()
			return page, total, more, nil
		}
		at = *next
	}
}

func sortNames() string { return strings.Join(slices.Sorted(maps.Keys(sorts)), ", ") }
