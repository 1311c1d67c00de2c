package history

import (
	"cmp"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Publishes expire oldest first, so a receipt is retained for at least as long as the messages that it acknowledges.

// findReceipt answers a query with History.ReceiptOf. The disk is read unless memory is certain to have the latest receipt.
func (l *Log) findReceipt(env *Env, q *frame.History, page *Page) (*frame.HistoryResult, *Read) {
	after := serial.Parse(q.After)
	found := l.buf.latestReceipt(q.ReceiptOf, after)
	if env.Disk != nil && page == nil && env.mayLackReceipt(found) {
		read := l.readHistory(env, q)
		if found != nil {
			read.from = found.stamp // older publishes may be on a node that is down
		}
		return nil, read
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

// mayLackReceipt reports whether a disk may have a later receipt than the latest in memory, which may be nil. After a restart, memory is
// filled without waiting for the disks of other nodes.
func (env *Env) mayLackReceipt(latest *entry) bool {
	return latest == nil || latest.stamp.Less(env.Disk.Recovered) || env.readableDisk() != nil && !env.hasAssigned(latest.kept.Serial)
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

// readReceipt reads a page with only the newest publish after a stamp that has the position of a group.
func readReceipt(archive Source, c frame.Position, q *frame.History, after, upTo serial.Stamp) (*Page, error) {
	r := newReader(archive, c, upTo)
	span := StoredRange{After: serial.Max(serial.Parse(q.After), after), Until: upTo, Backwards: true, Complete: true}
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
