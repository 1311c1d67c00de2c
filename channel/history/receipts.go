package history

import (
	"cmp"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Publishes expire oldest first, so a receipt is retained for at least as long as the messages that it acknowledges.

// findReceipt answers a query with History.ReceiptOf. Memory has the newest publishes, so the disk is read only if it has no receipt.
func (l *Log) findReceipt(env *Env, q *frame.History, page *Page) (*frame.HistoryResult, *Read) {
	after := serial.Parse(q.After)
	found := l.buf.latestReceipt(q.ReceiptOf, after)
	if disk := env.Disk; disk != nil && page == nil && (found == nil || found.stamp.Less(disk.Recovered)) {
		return nil, l.readHistory(env, q)
	}
	if page != nil {
		if stored := page.buf.latestReceipt(q.ReceiptOf, after); stored != nil && (found == nil || found.stamp.Less(stored.stamp)) {
			found = stored
		}
	}
	r := &frame.HistoryResult{Req: q.Req, Serial: l.highWatermark.Format(env.Series)}
	if found != nil {
		r.Deliveries = []*frame.Delivery{found.kept.Light()}
	}
	return r, nil
}

// latestReceipt returns the newest visible entry after a stamp that has the position of a group, or nil. b may be nil.
func (b *buffer) latestReceipt(group string, after serial.Stamp) *entry {
	visible := b.visible()
	for i := range slices.Backward(visible) {
		switch e := &visible[i]; {
		case !after.Less(e.stamp):
			return nil
		case e.kept.HasPositionOf(group): // a delivery with a receipt is never packed
			return e
		}
	}
	return nil
}

// readReceipt reads a page with only the newest publish that has the position of a group.
func readReceipt(archive Source, c frame.Position, q *frame.History, upTo serial.Stamp) (*Page, error) {
	r := newReader(archive, c, upTo)
	span := StoredRange{After: serial.Parse(q.After), Until: upTo, Backwards: true, Complete: true}
	err := archive.Read(c, span, func(at serial.Stamp, data []byte) bool {
		receipt, _ := frame.StoredReceipt(data)
		if header := (frame.Delivery{Receipt: receipt}); !header.HasPositionOf(q.ReceiptOf) {
			return true
		}
		if d := r.decode(data); d != nil {
			r.all[at] = d
		}
		return false
	})
	r.err = cmp.Or(r.err, err)
	return r.page(nil, false)
}

// receiptSize estimates the memory of a receipt, which may be nil.
func receiptSize(r *frame.Receipt) int {
	if r == nil {
		return 0
	}
	const fixed = 104
	return fixed + len(r.Group) + len(r.After) + len(r.Question) + len(r.Draft) + len(r.Origin)
}
