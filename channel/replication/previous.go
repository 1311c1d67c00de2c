package replication

import (
	"cmp"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// previousLayout reads this node's replicas of the previous layout, limited to the hash range of one current partition. Reading is
// stateless: the cursor is in the request, so a lost page is simply requested again.
type previousLayout struct{ env *env }

// offer lists the replicas of the previous partitions that overlap the current one, and the timers from those that this node owned.
func (l previousLayout) offer() (list []frame.PastCopy, timers timerSet) {
	e := l.env
	if len(e.layout.Before) == 0 {
		return nil, timers
	}
	first, last := ring.Overlap(e.id, e.layout.Partitions, len(e.layout.Before))
	for part := first; part <= last; part++ {
		e.host.Previous(part, func(old *Partition) {
			record, _ := e.Records.Record(old.env.layout.Began, part)
			epoch := e.layout.Before[part]
			if _, ok := old.receiver.current.labelIn(epoch); !ok {
				epoch = record.Epoch // the last term never served
			}
			rank, complete := old.receiver.rank(epoch, &record)
			if rank == ownerRank {
				l.addTimers(&timers, old.handoff.timersOf(epoch))
			}
			if rank > 0 {
				list = append(list, frame.PastCopy{Part: part, Of: rank, Complete: complete})
			}
		})
	}
	return list, timers
}

// addTimers copies the timers of the channels that belong to the current partition.
func (l previousLayout) addTimers(to *timerSet, from timerSet) {
	to.lost = to.lost || from.lost
	for _, t := range from.channels {
		if ring.Partition(ring.Hash(t.App, t.Name), l.env.layout.Partitions) == l.env.id {
			to.channels = append(to.channels, t)
		}
	}
}

// page returns about limit bytes of a previous partition after a cursor, or nil if this node has no replica of it.
func (l previousLayout) page(part uint32, after frame.PastPlace, limit int) (page *frame.PastPage) {
	e := l.env
	e.host.Previous(part, func(old *Partition) {
		r := old.receiver.current
		if r == nil {
			return
		}
		since, floor := r.history.Bounds()
		page = &frame.PastPage{Part: part, Since: since, Floor: max(floor, e.host.Floor())}
		w := pageWriter{page: page, size: e.Size, room: limit}
		first, last := max(after.Hash, ring.First(e.id, e.layout.Partitions)), ring.Last(e.id, e.layout.Partitions)
		sorted := r.sortedChannels()
		i, _ := slices.BinarySearchFunc(sorted, first, func(pos frame.Position, hash uint64) int { return cmp.Compare(pos.Hash, hash) })
		for ; i < len(sorted) && sorted[i].Hash <= last && !page.More; i++ {
			pos, c := sorted[i], r.history.Channel(Key{sorted[i].App, sorted[i].Name})
			switch order := comparePositions(pos, after.Position); {
			case c == nil: // it has expired
			case order > 0:
				w.add(pos, c, "")
			case order == 0 && after.Serial != "":
				w.add(pos, c, after.Serial)
			}
		}
	})
	return page
}

// pageWriter fills one page.
type pageWriter struct {
	page *frame.PastPage
	size func(*frame.Delivery) int
	room int
}

// add appends a channel from an offset, as far as it fits. A page never ends within the presence set, which a cursor cannot point into.
func (w *pageWriter) add(pos frame.Position, c Channel, after Offset) {
	page := w.page
	if page.More = w.room <= 0; page.More {
		return
	}
	out := frame.PastChannel{App: pos.App, Name: pos.Name}
	out.Since, _, out.Told = c.Offsets()
	page.Next = frame.PastPlace{Position: pos}
	replay(c, after, func(d *frame.Delivery) {
		if page.More = page.More || w.room <= 0 && page.Next.Serial != ""; !page.More {
			out.Deliveries = append(out.Deliveries, d)
			w.room -= w.size(d)
			page.Next.Serial = d.Serial
		}
	})
	if len(out.Deliveries) > 0 {
		page.Channels = append(page.Channels, out)
	}
	if !page.More {
		page.Next.Serial = ""
	}
}

// sortedChannels returns the channels in ring order. The result is cached, so the replica must not gain channels afterwards.
func (r *localReplica) sortedChannels() []frame.Position {
	if r.sorted == nil {
		r.sorted = make([]frame.Position, 0, r.history.Len())
		for key := range r.history.Channels() {
			r.sorted = append(r.sorted, frame.Position{Hash: ring.Hash(key.App, key.Name), App: key.App, Name: key.Name})
		}
		slices.SortFunc(r.sorted, comparePositions)
	}
	return r.sorted
}

func comparePositions(a, b frame.Position) int {
	return cmp.Or(cmp.Compare(a.Hash, b.Hash), cmp.Compare(a.App, b.App), cmp.Compare(a.Name, b.Name))
}
