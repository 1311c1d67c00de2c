package history

import "innkeeper/channel/frame"

// Lookup answers a request for one message, its versions or its annotations. It uses the disk as Query does.
func (l *Log) Lookup(env *Env, request *frame.Lookup, page *Page) (*frame.HistoryResult, *Read) {
	q, b := *request, l.buf
	if page != nil {
		page.catchUp(env, b)
		b, q.After = page.buf, q.After-page.skipped
	} else if e, _ := b.findMessage(q.Serial); e == nil && env.readableDisk() != nil {
		return nil, &Read{lookup: request, upTo: l.readable()}
	}
	return b.lookup(&q, &frame.HistoryResult{Req: q.Req, Serial: l.highWatermark.Format(env.Series), Complete: true}), nil
}

// lookup fills r with what a request selects.
func (b *buffer) lookup(q *frame.Lookup, r *frame.HistoryResult) *frame.HistoryResult {
	e, index := b.findMessage(q.Serial)
	if e == nil {
		e = b.survivor(q.Serial)
	}
	if e == nil || b.number(e) >= b.first+uint64(b.released) {
		r.Refusal = frame.NotFound
		return r
	}
	below := b.first + uint64(b.released)
	one := func(of *entry, m frame.Message) *frame.Delivery {
		d := *of.delivery()
		d.Messages = []frame.Message{m}
		return &d
	}
	record := e.existingRecord(index)
	if record != nil && record.versions[0].number >= below {
		r.Refusal = frame.NotFound
		return r
	}
	if record == nil {
		if q.What != frame.LookupAnnotations {
			// The message is unchanged, so its record is made only for this answer.
			bare := *e
			bare.extra = nil
			r.Deliveries = []*frame.Delivery{one(e, bare.recordOf(index, below-1).latest(below))}
		}
		return r
	}
	limit := resultLimit(q.Limit)
	bytes := 0
	full := func(d *frame.Delivery) bool {
		if len(r.Deliveries) == limit || bytes > resultBytes {
			r.More = true
			return true
		}
		r.Deliveries = append(r.Deliveries, d)
		bytes += DeliverySize(d)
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
		for _, n := range record.annotations[min(max(q.After, 0), len(record.annotations)):] {
			of := &b.entries[n.number-b.first]
			if full(one(of, of.messageWithID(n.index))) {
				break
			}
		}
	}
	return r
}

// messageWithID returns a message of the entry with its ID filled in.
func (e *entry) messageWithID(index int) frame.Message {
	d := e.delivery()
	m := d.Messages[index]
	if m.ID == "" && d.ID != "" {
		m.ID = messageID(d.ID, index)
	}
	return m
}
