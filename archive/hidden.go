package archive

import "slices"

// When a channel leaves BacklogGroup because its namespace begins to store messages, the publishes that clients could no longer read stay
// hidden from them. They count as beyond the channel's limits, so they are removed once rules have delivered them.
//
// Two disks can disagree if one of them has written with outdated settings. A publish that either disk has as visible is then kept: a copy
// of it lowers Usage.Hidden, and no copy raises Usage.Hidden past a visible publish.

// Hides reports whether a publish is stored only for rules, although its channel is not in BacklogGroup.
func (u *Usage) Hides(at Serial) bool { return u.Hidden != (Serial{}) && !u.Hidden.Less(at) }

// Hidden returns what clients must not read of a channel that this or another archive has listed: all publishes up to a serial, and some
// interim ones. For a channel in BacklogGroup, that is what would stay hidden if it left the group now. Publishes that are still in memory
// are visible.
func (s *Store) Hidden(c Channel, u Usage) (upTo Serial, interim Spans, err error) {
	if s.opt.Expired == nil || u.Keep.Group != BacklogGroup && u.Interim == "" {
		return u.Hidden, "", nil
	}
	expired := s.opt.Expired()
	err = s.use(func(e *engine) error {
		number, found, err := e.number(c)
		if err == nil && found {
			expired, err = s.opt.expiredIn(e, number)
		}
		return err
	})
	upTo = u.Hidden
	if u.Keep.Group == BacklogGroup {
		upTo = later(upTo, expired)
	}
	return upTo, u.Interim.between(Serial{}, expired), err
}

// expiredIn returns up to where the committed publishes of a channel have left memory. That is later than Options.Expired if the clock has
// gone back. A publish with a date in the future has no known age, and counts as expired.
func (o *Options) expiredIn(e *engine, number uint64) (upTo Serial, err error) {
	if o.Expired == nil {
		return upTo, nil
	}
	upTo = o.Expired()
	if o.Published == nil {
		return upTo, nil
	}
	iter, err := pebbleDB(e).NewIter(rangeBounds(Range{}, number))
	if err != nil {
		return upTo, err
	}
	horizon, firstRecent := o.horizonMs(), last
	recent := func(at Serial) bool {
		ms, displaced := o.displaced(at, iter.Value())
		return ms <= horizon && (!displaced || ms >= upTo.Ms)
	}
	if seekFirst(iter, number, upTo, recent) {
		firstRecent = serialAt(iter.Key()[9:])
	}
	if iter.Error() == nil && iter.SeekLT(entryKey(number, firstRecent)) {
		upTo = later(upTo, serialAt(iter.Key()[9:]))
	}
	return upTo, iter.Close()
}

// hideBacklog is called when a stored channel leaves BacklogGroup.
func (w *writer) hideBacklog(r *row) error {
	expired, err := w.opt.expiredIn(w.engine, r.number)
	upTo := later(r.Hidden, expired)
	if r.last.Less(upTo) {
		upTo = r.last
	}
	w.setHidden(r, upTo)
	return err
}

func (w *writer) setHidden(r *row, upTo Serial) {
	r.Hidden, r.excess = upTo, excess{}
	w.due(r, max(w.opt.Now(), 1))
}

// adjustHidden is called before a publish is added that the channel does not have yet.
func (w *writer) adjustHidden(r *row, e *Entry) error {
	switch {
	case r.keep.Group == BacklogGroup, e.Hidden == r.Hides(e.At):
		return nil
	case !e.Hidden:
		w.setHidden(r, e.At.previous())
		return nil
	}
	followsVisible, err := w.hasPublish(r, r.Hidden, e.At)
	if err == nil && !followsVisible {
		w.setHidden(r, e.At)
	}
	return err
}

// hasPublish reports whether a channel has a publish after one serial, up to and including another.
func (w *writer) hasPublish(r *row, after, at Serial) (bool, error) {
	after = later(after, r.gone)
	if !after.Less(r.last) || !after.Less(at) {
		return false, nil
	}
	if slices.ContainsFunc(r.fresh, func(f sized) bool { return f.size > 0 && after.Less(f.at) && !at.Less(f.at) }) {
		return true, nil
	}
	iter, err := pebbleDB(w.engine).NewIter(rangeBounds(Range{After: after, Until: at}, r.number))
	if err != nil {
		return false, err
	}
	found := iter.First()
	return found, iter.Close()
}

func (s Serial) previous() Serial {
	if s.N == 0 {
		return Serial{Ms: s.Ms - 1, N: last.N}
	}
	return Serial{Ms: s.Ms, N: s.N - 1}
}
