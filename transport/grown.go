package transport

import (
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// A message that grows by appends may be older than an attachment, which then lacks its beginning. So the first append that the
// attachment is sent comes as an update with all of the text, and those behind it as what they add. That is so for a client that
// continues from its channelSerial as well: it may have attached when the message was there, and have been sent nothing of it.

// grownMax bounds how many such messages an attachment remembers. One that is forgotten is sent whole once more.
const grownMax = 32

// grown is a message of which an attachment was sent all, and how much text that was.
type grown struct {
	serial string
	size   int
}

// begin has messages flow to the attachment from behind a serial.
func (a *attachment) begin(from string) {
	a.from, a.lacks, a.grown, a.returned = from, from, nil, false
}

// mayLack says whether the attachment may not have been sent a message as it was created. Of a filtered attachment that is never known: a
// message may begin to pass the filter with an append.
func (a *attachment) mayLack(serial string) bool {
	return a.wants != nil && a.wants.filter != nil || !newer(serial, a.lacks)
}

func (a *attachment) grownIndex(serial string) int {
	return slices.IndexFunc(a.grown, func(g grown) bool { return g.serial == serial })
}

// lacksBeginning says whether a delivery appends to a message of which the attachment was not sent all before, as far as is known. has is
// true when it was sent what is appended, too: owners of the first release tell each missed append with the latest text.
func (a *attachment) lacksBeginning(d *frame.Delivery) (lacks, has bool) {
	if len(d.Messages) == 0 || !a.granted.Has(wire.ModeSubscribe) {
		return false, false
	}
	m := &d.Messages[0]
	if e := m.Edit; e == nil || e.Action != frame.MessageAppend || e.Whole == nil || !a.mayLack(e.Serial) {
		return false, false
	}
	i, whole := a.grownIndex(m.Edit.Serial), len(m.Edit.Whole.Data)
	switch {
	case i < 0:
		return true, false
	case a.grown[i].size+len(m.Data) == whole:
		return false, false
	}
	has = a.grown[i].size == whole
	return !has, has
}

// sentChange notes how much of a message the attachment was sent with a delivery that changes it.
func (a *attachment) sentChange(d *frame.Delivery) {
	m := &d.Messages[0]
	e := m.Edit
	if e == nil || e.Annotates() || e.Action == frame.MessageAppend && e.Whole == nil || !a.mayLack(e.Serial) {
		return
	}
	now := grown{e.Serial, len(m.Data)}
	if e.Whole != nil {
		now.size = len(e.Whole.Data)
	}
	i := a.grownIndex(e.Serial)
	switch {
	case i >= 0:
		a.grown[i] = now
		return
	case e.Action != frame.MessageAppend && !a.returned:
		return // it may never grow, and a chat room has many attachments
	}
	if len(a.grown) >= grownMax {
		a.grown = slices.Delete(a.grown, 0, 1)
	}
	a.grown = append(a.grown, now)
}

// missed notes that the attachment was not sent a delivery, which may have changed a message.
func (a *attachment) missed(d *frame.Delivery) {
	if e := d.Messages[0].Edit; e != nil {
		a.grown = slices.DeleteFunc(a.grown, func(g grown) bool { return g.serial == e.Serial })
	}
}
