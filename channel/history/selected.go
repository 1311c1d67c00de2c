package history

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Count returns how many messages, edits and presence events of a publish f erases.
func (f *Forgotten) Count(d *frame.Delivery) int {
	left := f.from(d)
	if left == d {
		return 0
	}
	n := len(d.Presence) - len(left.Presence)
	for i := range d.Messages {
		m := &d.Messages[i]
		selected := len(left.Messages) == 0 || f.selectsAuthor(m)
		if selected && hasContent(m) {
			n++
		}
	}
	return n
}

// hasContent is false for the placeholder of a message that was erased earlier.
func hasContent(m *frame.Message) bool {
	hasEditor := m.Edit != nil && m.Edit.By != ""
	return hasEditor || len(m.ClientID)+len(m.Name)+len(m.Data)+len(m.Extras) > 0
}

// CountSelected returns the sum of f.Count over the publishes in memory.
func (l *Log) CountSelected(f *Forgotten) (n int) {
	if l.buf == nil {
		return 0
	}
	for d := range l.buf.retained(serial.Stamp{}) {
		n += f.Count(d)
	}
	for i := range l.buf.entries {
		n += f.Count(l.buf.entries[i].delivery())
	}
	return n
}
