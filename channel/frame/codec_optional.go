package frame

// Since level 7, optional fields can follow the fixed fields of an extension. Each starts with a tag, so a new one needs only a new tag,
// and frames that do not use it stay unchanged. Senders write them only when the feature is active in the whole cluster.
const (
	tagReceipt   byte = 1 // in Publish and Delivery
	tagReceiptOf byte = 2 // in History
)

// hasOptional reports whether optional fields follow Fence, which must then be written even if it is 0.
func (m *Publish) hasOptional() bool { return m.Receipt != nil }

// optional consumes the next tag if it is the given one. Fields are written and read in the order of their tags, so an unknown tag
// remains unread, and fails the frame.
func (r *reader) optional(tag byte) bool {
	if r.left() == 0 || r.text[r.at] != tag {
		return false
	}
	r.byte()
	return true
}

func (w *writer) receipt(c *Receipt) {
	if c == nil {
		return
	}
	w.byte(tagReceipt)
	w.text(c.Group)
	w.byte(byte(c.Role))
	w.text(c.After)
	w.text(c.Question)
	w.count(c.Attempts)
	w.text(c.Draft)
}

func (r *reader) receipt() *Receipt {
	if !r.optional(tagReceipt) {
		return nil
	}
	return &Receipt{Group: r.string(), Role: ReceiptRole(r.byte()), After: r.string(), Question: r.string(), Attempts: r.count(), Draft: r.string()}
}
