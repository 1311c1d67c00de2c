package transport

import (
	"strings"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
	"innkeeper/transport/filter"
)

// positionEvery is how long a filter may keep everything from a client before the client is sent its position. It is a
// fraction of the time for which channels keep messages, so that resuming does not fail for want of a match.
const positionEvery = 30 * time.Second

// filteredParams have no effect on filtered attachments.
var filteredParams = []string{"rewind", "rewindLimit", "delta"}

// attachName takes the name of an ATTACH apart. Only there may a name have a filter.
func (c *conn) attachName(written string) (channelname.Name, *errcode.Error) {
	if !strings.HasPrefix(written, "["+channelname.QualifierFilter) {
		return c.channelName(written)
	}
	name, err := channelname.Parse(written)
	if err != nil {
		return name, err
	}
	if _, bad := filter.Decode(name.Filter); bad != nil {
		return name, errcode.Errorf(errcode.BadChannelName, "invalid subscription filter on %q: %v", name.Base, bad)
	}
	return name, nil
}

// narrow limits a demand to what its kind of channel offers: metachannels and filtered channels can only be subscribed to.
func (d *demand) narrow(name channelname.Name) {
	if name.Qualifier != "" {
		d.modes &= wire.ModeSubscribe
	}
	if name.Qualifier == channelname.QualifierFilter {
		for _, key := range filteredParams {
			delete(d.params, key)
		}
	}
}

// matching returns a delivery with only the messages that pass a filter, nil if none does. The result is shared by all
// attachments with an equal filter.
func (f *frameCache) matching(x *filter.Filter, as variant, d *frame.Delivery) *frame.Delivery {
	key := form{as: as, filter: x}
	made, found := f.forms.find(key)
	if !found {
		list := f.subjects.of(d)
		made = selected(d, func(i int) bool { return x.Matches(&list[i]) })
		f.forms.add(key, made)
	}
	return made
}

// subjects are what filters see of the messages of one delivery, shared by all filters.
type subjects struct {
	d    *frame.Delivery
	list []filter.Subject
}

func (s *subjects) of(d *frame.Delivery) []filter.Subject {
	if s.d != d {
		s.forget()
		s.d = d
		for i := range d.Messages {
			s.list = append(s.list, subject(&d.Messages[i]))
		}
	}
	return s.list
}

func (s *subjects) forget() {
	clear(s.list)
	s.d, s.list = nil, s.list[:0]
}

// subject is what filters see of a message. Appended text is filtered by the message that it belongs to.
func subject(m *frame.Message) filter.Subject {
	if m.Edit != nil && m.Edit.Whole != nil {
		m = m.Edit.Whole
	}
	return filter.Subject{Name: m.Name, ClientID: m.ClientID, Extras: m.Extras}
}

// selected returns a delivery reduced to some of its messages, nil for none. They keep the ids and serials that follow from
// their place in the publish.
func selected(d *frame.Delivery, keep func(i int) bool) *frame.Delivery {
	var list []frame.Message
	for i := range d.Messages {
		if !keep(i) {
			continue
		}
		m := d.Messages[i]
		if d.ID != "" {
			m.ID = messageID(d, i)
		}
		if m.Edit == nil {
			serial := wire.MessageSerial(d.Serial, i)
			m.Edit = &frame.Edit{Action: frame.MessageCreate, Serial: serial, CreatedMs: d.TimeMs, Version: serial, VersionMs: d.TimeMs}
		}
		list = append(list, m)
	}
	switch len(list) {
	case 0:
		return nil
	case len(d.Messages):
		return d
	}
	reduced := *d
	reduced.Messages = list
	return &reduced
}

// lag is how far a filter has kept an attachment's client behind its channel. Owned by the shard.
type lag struct {
	behind bool // a publish was withheld since the client last received a serial
	timed  bool // a timer runs
}

// withheld notes that a filter let nothing of a publish through. Clients resume from the last serial that they received, so
// a client that receives nothing is sent its position by an ATTACHED with RESUMED, which has no other effect.
func (s *shard) withheld(a *attachment) {
	w := a.wants
	w.lag.behind = true
	if w.lag.timed {
		return
	}
	w.lag.timed = true
	time.AfterFunc(positionEvery, func() {
		s.in.force(command{kind: doInspect, what: func(s *shard) {
			w.lag.timed = false
			if a.wants == w && w.lag.behind && a.attached && !a.inWait {
				s.sendAttachedAgain(a, a.stands())
			}
		}})
	})
}
