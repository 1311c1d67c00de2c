package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// The publishes after Usage.Sent are a channel's backlog. They outlast the channel's limits for up to BacklogAge, unless an Entry drops
// them.

const (
	// BacklogGroup is the Keep.Group of channels that are stored only for rules. Their limit is Options.SentFor. No namespace has a colon.
	BacklogGroup = ":undelivered"
	// BacklogAge is how long a publish waits for rules.
	BacklogAge = 72 * time.Hour
	// heldRecheck is how often a held channel is trimmed. That restores Store.held after a start.
	heldRecheck = 10 * time.Minute
)

// heldChannel is a channel of a namespace whose oldest publish is beyond its limits and has not been sent.
type heldChannel struct {
	Channel
	group  string
	usage  Usage // the part of the namespace's sum that is excess
	excess excess
}

// ageLimit returns the age beyond which publishes that were sent are removed, or 0.
func (o *Options) ageLimit(k *Keep) time.Duration {
	if k.Group == BacklogGroup && o.SentFor > 0 {
		return o.SentFor
	}
	return k.Age
}

// awaitsRules reports whether a publish must stay although it is beyond the channel's limits.
func (r *row) awaitsRules(at Serial, ageMs int64) bool {
	selected := r.Sent != (Serial{}) || r.keep.Group == BacklogGroup
	return selected && r.Sent.Less(at) && r.dropped.Less(at) && ageMs <= BacklogAge.Milliseconds()
}

// isDropped reports whether a publish must go although it is within the channel's limits.
func (r *row) isDropped(at Serial) bool { return r.keep.Group == BacklogGroup && !r.dropped.Less(at) }

// heldUntil returns when a channel is trimmed again whose oldest publish awaits rules, unless Usage.Sent advances earlier.
func (w *writer) heldUntil(r *row, oldestMs int64) int64 {
	expires := oldestMs + BacklogAge.Milliseconds() + 1
	if r.keep.Group == BacklogGroup {
		return expires
	}
	return min(expires, w.opt.Now()+heldRecheck.Milliseconds())
}

// advanceSent raises Usage.Sent, and schedules the removal of what that releases.
func (w *writer) advanceSent(r *row, to Serial) {
	if !r.Sent.Less(to) {
		return
	}
	r.Sent, r.Ahead = to, r.Ahead.after(to)
	switch {
	case !r.stored:
	case r.keep.Group == BacklogGroup:
		w.due(r, min(r.dueMs, w.opt.Now()+w.ageMs(r)))
	case w.isHeld(r):
		w.due(r, max(w.opt.Now(), 1))
	}
}

// isHeld needs no lock, because only the writer changes Store.held.
func (w *writer) isHeld(r *row) bool {
	_, found := w.held[r.number]
	return found
}

// setHeld records whether a channel is held, and its current excess.
func (w *writer) setHeld(r *row, held bool) {
	held = held && r.Count > 0 && r.keep.Group != BacklogGroup
	if !held {
		r.excess = excess{}
	}
	if !held && !w.isHeld(r) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !held {
		delete(w.held, r.number)
		return
	}
	c, _ := parseChannel(r.key) // made by channelKey
	usage := r.excess.Usage
	usage.Overhead = min(usage.Overhead, r.Overhead)
	w.held[r.number] = heldChannel{c, r.keep.Group, usage, r.excess}
}

// recountExcess makes the next trim of the channels of a failed batch count their excess from the start.
func (w *writer) recountExcess() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r := range w.touched {
		r.excess = excess{}
		if c, found := w.held[r.number]; found {
			c.excess = excess{}
			w.held[r.number] = c
		}
	}
}

// withHeld moves the excess of held channels from the sums of their namespaces to BacklogGroup. s.mu is held.
func (s *Store) withHeld(list []Sum) []Sum {
	if len(s.held) == 0 {
		return list
	}
	index := make(map[[2]string]int, len(list))
	for i, sum := range list {
		index[[2]string{sum.App, sum.Group}] = i
	}
	for _, c := range s.held {
		from, listed := index[[2]string{c.App, c.group}]
		if !listed || c.usage.Count == 0 {
			continue
		}
		backlog := [2]string{c.App, BacklogGroup}
		if _, found := index[backlog]; !found {
			index[backlog], list = len(list), append(list, Sum{App: c.App, Group: BacklogGroup})
		}
		list[from].add(c.usage, -1)
		list[index[backlog]].add(c.usage, 1)
	}
	return list
}

// BacklogBytes returns the size of BacklogGroup in each app, as in Sums. It includes the publishes that were sent recently.
func (s *Store) BacklogBytes() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	byApp := map[string]int64{}
	for key, u := range s.groups {
		if strings.HasSuffix(key, BacklogGroup) {
			app, _, _ := cutText([]byte(key[1:])) // made by groupKey
			byApp[app] += u.Bytes
		}
	}
	for _, c := range s.held {
		byApp[c.App] += c.usage.Bytes
	}
	return byApp
}

// AwaitTrims returns when the publishes are removed that earlier writes have dropped.
func (s *Store) AwaitTrims(ctx context.Context) error {
	for {
		if err := s.Sync(ctx); err != nil || !s.trimsDue.Load() {
			return err
		}
	}
}

// BacklogChannel is a channel that BacklogBytes counts. In a namespace, Bytes is that of its excess only.
type BacklogChannel struct {
	numberedChannel
	First, Last Serial // of the publishes that count
}

// BacklogChannels returns the channels that BacklogBytes counts for some apps. It looks at all channels.
func (s *Store) BacklogChannels(wanted func(app string) bool) (list []BacklogChannel, err error) {
	held := map[Channel]excess{}
	s.mu.Lock()
	for _, c := range s.held {
		held[c.Channel] = c.excess
	}
	s.mu.Unlock()
	err = s.numberedChannels(0, 1<<64-1, Channel{}, func(c numberedChannel) bool {
		switch x := held[c.Channel]; {
		case !wanted(c.App):
		case c.Keep.Group == BacklogGroup:
			list = append(list, BacklogChannel{numberedChannel: c})
		case x.Count > 0:
			c.Bytes = x.Bytes
			list = append(list, BacklogChannel{numberedChannel: c, Last: x.end})
		}
		return true
	})
	// In the order of their keys, neighbors share the blocks that are read for them.
	slices.SortFunc(list, func(a, b BacklogChannel) int { return cmp.Compare(a.number, b.number) })
	for i := 0; i < len(list) && err == nil; i++ {
		err = s.findEdges(&list[i])
	}
	return slices.DeleteFunc(list, func(c BacklogChannel) bool { return c.First == (Serial{}) }), err
}

// findEdges sets First, and Last unless that is the end of an excess. First stays zero if the channel has become empty.
func (s *Store) findEdges(c *BacklogChannel) error {
	return s.readNumbered(&c.numberedChannel, Range{}, func(iter *pebble.Iterator) {
		if iter.First() {
			c.First = serialAt(iter.Key()[9:])
		}
		if c.Last == (Serial{}) && iter.Last() {
			c.Last = serialAt(iter.Key()[9:])
		}
	})
}

func (s *Store) readNumbered(c *numberedChannel, r Range, read func(*pebble.Iterator)) error {
	return s.use(func(e *engine) error {
		if e != c.engine {
			return ErrDamaged
		}
		iter, err := pebbleDB(e).NewIter(rangeBounds(r, c.number))
		if err != nil {
			return err
		}
		read(iter)
		return iter.Close()
	})
}

// UndeliveredSizes yields what each publish of a backlog adds to Usage.Bytes, from after Usage.Sent.
func (s *Store) UndeliveredSizes(c *BacklogChannel, yield func(at Serial, bytes int64)) error {
	return s.readNumbered(&c.numberedChannel, Range{After: c.Sent, Until: c.Last}, func(iter *pebble.Iterator) {
		for ok := iter.First(); ok; ok = iter.Next() {
			value := iter.LazyValue()
			yield(serialAt(iter.Key()[9:]), int64(len(iter.Key())+value.Len()))
		}
	})
}

// BeyondLimits returns up to where the publishes of a channel are hidden, or would have been removed for its limits if rules had sent them. It is
// zero if there are none. It reads at most as much as those limits allow.
func (s *Store) BeyondLimits(c Channel) (newest Serial, err error) {
	err = s.use(func(e *engine) error {
		number, found, err := e.number(c)
		if err != nil || !found {
			return err
		}
		st, _, err := e.state(number)
		newest = st.Hidden
		if err == nil && st.keep.Group == BacklogGroup {
			newest, err = s.opt.expiredIn(e, number)
			newest = later(newest, st.Hidden)
		}
		if err != nil || st.Sent == (Serial{}) && s.opt.Lag() == 0 {
			return err
		}
		iter, err := pebbleDB(e).NewIter(rangeBounds(Range{}, number))
		if err != nil {
			return err
		}
		times := &publishTimes{opt: &s.opt, engine: e, number: number, horizon: s.opt.horizonMs()}
		if iter.SeekLT(entryKey(number, s.opt.visibleFrom(&st, iter, times))) {
			newest = later(newest, serialAt(iter.Key()[9:]))
		}
		return errors.Join(iter.Close(), times.close())
	})
	return newest, err
}

// visibleFrom returns the serial from which a channel's publishes are within its limits, including their slack. It moves iter.
func (o *Options) visibleFrom(st *state, iter *pebble.Iterator, times *publishTimes) (from Serial) {
	k, nowMs := &st.keep, o.Now()+o.Lag().Milliseconds()
	if k.Age > 0 {
		from = times.firstSince(iter, nowMs-(k.Age+k.Age/slack).Milliseconds())
	}
	var kept state
	kept.keep, kept.appends, kept.others, kept.overhead = *k, noneCounted, noneCounted, noneCounted
	for ok := st.exceedsLimits() && iter.Last(); ok; ok = iter.Prev() {
		at := serialAt(iter.Key()[9:])
		kept.add(Usage{Count: 1, Bytes: int64(len(iter.Key()) + len(iter.Value()))}, 1)
		kept.noteClass(o.weigh(iter.Value()), at, 1)
		if kept.exceedsLimits() || at.Less(from) {
			from = later(from, at.next())
			break
		}
	}
	if keepsNewest := k.Last > 0 && times.of(st.newest)+k.Last.Milliseconds() >= nowMs; keepsNewest && st.newest.Less(from) {
		return st.newest
	}
	return from
}

// exceedsLimits reports whether a channel has more messages or bytes than its limits and their slack allow.
func (s *state) exceedsLimits() bool {
	k := &s.keep
	tooMany := k.Count > 0 && s.counted() > k.Count+k.Count/slack
	tooLarge := k.Bytes > 0 && s.limitedBytes() > k.Bytes+k.Bytes/slack
	return tooMany || tooLarge
}

func (s Serial) next() Serial {
	if s.N == last.N {
		return Serial{Ms: s.Ms + 1}
	}
	return Serial{Ms: s.Ms, N: s.N + 1}
}
