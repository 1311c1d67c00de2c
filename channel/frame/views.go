package frame

import "strconv"

// MessageID is the id of message i of a publish with this id base.
func MessageID(base string, i int) string {
	return base + ":" + strconv.Itoa(i)
}

// Size is what counts towards the size limit of a publish, in bytes: names, client ids, data (decoded) and extras as
// JSON.
func Size(messages []Message) int {
	n := 0
	for i := range messages {
		m := &messages[i]
		n += len(m.Name) + len(m.ClientID) + len(m.Data) + len(m.Extras)
	}
	return n
}

// Full is a delivery with appended text in its place: the whole message instead. It is d where there is nothing to replace.
func Full(d *Delivery) *Delivery {
	full := d
	for i := range d.Messages {
		e := d.Messages[i].Edit
		if e == nil || e.Whole == nil || e.Annotates() {
			continue
		}
		if full == d {
			c := *d
			c.Messages = append([]Message(nil), d.Messages...)
			full = &c
		}
		edit := *e
		edit.Action, edit.Whole = MessageUpdate, nil
		m := *e.Whole
		m.Edit = &edit
		m.ID = d.Messages[i].ID
		full.Messages[i] = m
	}
	return full
}

// Annotations says whether a delivery has annotations, which are no messages to subscribers.
func Annotations(d *Delivery) bool {
	if len(d.Messages) == 0 || d.Messages[0].Edit == nil {
		return false
	}
	a := d.Messages[0].Edit.Action
	return a == Annotate || a == Unannotate
}
