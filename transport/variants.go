package transport

import (
	"maps"

	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/channelname"
	"innkeeper/transport/filter"
)

// wishes is what an attachment wants other than whole messages, each as it was published.
type wishes struct {
	wholeAppends bool // appended text comes as all of its message
	deltas       bool // messages may come as what makes them of the one before
	last         *frame.Delivery
	filter       *filter.Filter // nil: all messages
	lag          lag            // behind the channel, because of the filter
}

// parseWishes reads the params delta and appendMode and the name's filter; nil when they ask for nothing.
func parseWishes(name channelname.Name, params map[string]string, granted wire.Flags) *wishes {
	w := wishes{wholeAppends: params["appendMode"] == "full", deltas: params["delta"] == "vcdiff"}
	if name.Qualifier == channelname.QualifierFilter {
		w.filter, _ = filter.Decode(name.Filter) // attachName has checked it
	}
	if !granted.Has(wire.ModeSubscribe) || w == (wishes{}) {
		return nil
	}
	return &w
}

// anew says that what comes next does not follow on what was sent.
func (w *wishes) anew() {
	if w != nil {
		w.last = nil
	}
}

// wholeAppends says whether appended text comes as all of its message: the client wants it so, or does not know appends.
func (a *attachment) wholeAppends() bool {
	return a.wants != nil && a.wants.wholeAppends || a.conn.version.Before(wire.VersionAppends)
}

// lostTrack says whether an ATTACH in place comes from a client that could not apply a delta: it changes nothing and
// stands behind what it was sent. It drops what is on its way and has to be told again.
func (a *attachment) lostTrack(o *attachOrder) bool {
	return a.attached && a.wants != nil && a.wants.deltas && o.serial != "" && newer(a.ch.serial, o.serial) &&
		a.granted == o.granted && maps.Equal(a.params, o.params)
}

// watches says whether the channel's owner counts the attachment as a watcher. One that hears annotations
// and nothing else is counted, since owners send to gateways with watchers as well.
func (a *attachment) watches() bool {
	return a.watch != nil || a.granted&(wire.ModeAnnotationSubscribe|wire.ModeSubscribe|wire.ModePresenceSubscribe|wire.ModePresence) == wire.ModeAnnotationSubscribe
}

// deaf says whether an attachment does not want its own connection's publish back.
func (a *attachment) deaf(d *frame.Delivery) bool {
	return a.noEcho || frame.EchoUnwanted(d.Messages)
}

// variant is a form of a delivery.
type variant uint8

const (
	plain           variant = iota
	whole                   // all of the message in place of appended text
	summaries               // of annotations
	annotationsOnly         // themselves
)

// form is a form that a delivery can have beside its own. It is made once for all who want it, and nil where the delta would be no
// smaller or no message passes.
type form struct {
	as     variant
	base   *frame.Delivery // of a delta
	format wire.Format     // of a delta: it may be smaller in one format only
	filter *filter.Filter  // that messages have to pass
}

// passForm sends a publish to one attachment, where it is not as simple as one message frame for everybody.
func (s *shard) passForm(a *attachment, d *frame.Delivery, out *outflow) (sent bool) {
	key := a.frameKey()
	s.frames.turn(d)
	as := d
	beginning, has := a.lacksBeginning(d)
	switch {
	case has:
		return false
	case frame.Annotations(d):
		if a.granted.Has(wire.ModeAnnotationSubscribe) {
			if !s.lets(a, d, out) {
				return false
			}
			key.as = annotationsOnly
			s.send(a.conn, s.frames.encoded(&s.out, d, key, d))
			sent = true
		}
		key.as = summaries
		as = s.frames.form(d, summaries)
	case a.wholeAppends() && len(d.Messages) > 0 && d.Messages[0].Edit != nil, beginning:
		key.as = whole
		as = s.frames.form(d, whole)
	}
	if !a.granted.Has(wire.ModeSubscribe) || len(as.Messages) == 0 {
		return sent
	}
	if as.ConnID != "" && as.ConnID == a.conn.id && a.deaf(as) {
		a.missed(d)
		return sent
	}
	if w := a.wants; w != nil && w.filter != nil {
		if as = s.frames.matching(w.filter, key.as, as); as == nil {
			s.withheld(a)
			a.missed(d)
			return sent
		}
		w.lag.behind = false
	}
	if !s.lets(a, as, out) {
		return sent
	}
	a.sentChange(d)
	if w := a.wants; w != nil && w.deltas {
		base := w.last
		w.last = as
		if delta := s.frames.delta(key, as, base); delta != nil {
			as, key.base = delta, base
		}
	}
	s.send(a.conn, s.frames.encoded(&s.out, d, key, as))
	return true
}

// encoded is the frame of an event in some form.
func (f *frameCache) encoded(fl *flusher, of *frame.Delivery, key frameKey, as *frame.Delivery) []byte {
	if frame := f.find(of, key); frame != nil {
		return frame
	}
	if key.as == annotationsOnly {
		fl.encode = wire.AppendAnnotations(begin(fl.encode), key.format, key.name, as)
	} else {
		fl.encode = key.message(begin(fl.encode), as)
	}
	return f.keep(key, fl.encode)
}

// form is the event's delivery in some form.
func (f *frameCache) form(d *frame.Delivery, as variant) *frame.Delivery {
	key := form{as: as}
	made, found := f.forms.find(key)
	if found {
		return made
	}
	if as == whole {
		made = frame.Full(d)
	} else {
		made = annotations.Summaries(d)
	}
	f.forms.add(key, made)
	return made
}

// delta is a form of the event's delivery as what makes it of another; nil when it has to be sent whole.
func (f *frameCache) delta(key frameKey, d, base *frame.Delivery) *frame.Delivery {
	if base == nil {
		return nil
	}
	as := form{as: key.as, base: base, format: key.format}
	made, found := f.forms.find(as)
	if !found {
		made = deltaOf(base, d, key.format)
		f.forms.add(as, made)
	}
	return made
}
