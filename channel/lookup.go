package channel

import "innkeeper/channel/frame"

// lookup answers a Lookup. It neither opens the channel nor keeps it open.
func (s *State) lookup(now Moment, in *Input) Effect {
	q, r := *in.Lookup, &frame.HistoryResult{Req: in.Lookup.Req}
	s.expireHistory(now)
	h := s.past
	if in.Page != nil {
		h = s.unfold(now, in.Page)
		q.After -= in.Page.skipped
	} else if e, _ := h.created(q.Serial); e == nil && now.Disk != nil {
		return Effect{Kind: ReadDisk, To: in.From, Read: &reading{lookup: in.Lookup, upTo: s.readable()}}
	}
	r.Serial, r.Complete = s.shown.Format(s.profile.Series), true
	return Effect{To: in.From, Message: h.lookup(&q, r)}
}

// lookup fills in what there is of a message.
func (h *history) lookup(q *frame.Lookup, r *frame.HistoryResult) *frame.HistoryResult {
	e, index := h.created(q.Serial)
	if e == nil {
		e = h.survivor(q.Serial)
	}
	if e == nil || h.number(e) >= h.first+uint64(h.shown) {
		r.Refusal = frame.NotFound
		return r
	}
	below := h.first + uint64(h.shown)
	one := func(of *entry, m frame.Message) *frame.Delivery {
		d := *of.delivery()
		d.Messages = []frame.Message{m}
		return &d
	}
	record := e.known(index)
	if record != nil && record.versions[0].number >= below {
		r.Refusal = frame.NotFound
		return r
	}
	if record == nil {
		if q.What != frame.LookupAnnotations {
			// Made for the answer alone: nothing was done to the message.
			bare := *e
			bare.extra = nil
			r.Deliveries = []*frame.Delivery{one(e, bare.recordOf(index, below-1).latest(below))}
		}
		return r
	}
	limit := limitOf(q.Limit)
	bytes := 0
	full := func(d *frame.Delivery) bool {
		if len(r.Deliveries) == limit || bytes > resultBytes {
			r.More = true
			return true
		}
		r.Deliveries = append(r.Deliveries, d)
		bytes += deliverySize(d)
		return false
	}
	switch q.What {
	case frame.LookupMessage:
		r.Deliveries = []*frame.Delivery{one(e, record.latest(below))}
	case frame.LookupVersions:
		for i := max(q.After, 0); i < len(record.versions); i++ {
			if v := &record.versions[i]; i > 0 && v.number >= below || full(one(e, v.message)) {
				break
			}
		}
	case frame.LookupAnnotations:
		for _, n := range record.notes[min(max(q.After, 0), len(record.notes)):] {
			of := &h.entries[n.number-h.first]
			if full(one(of, of.named(n.index))) {
				break
			}
		}
	}
	return r
}

// named is a message of an entry with its id.
func (e *entry) named(index int) frame.Message {
	d := e.delivery()
	m := d.Messages[index]
	if m.ID == "" && d.ID != "" {
		m.ID = messageID(d.ID, index)
	}
	return m
}
