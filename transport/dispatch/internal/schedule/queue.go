package schedule

import (
	"cmp"
	"container/heap"
	"slices"
)

// queue is a set of channels in one or two orders. Its requests use the orders in turn, so that neither can starve a channel.
type queue struct {
	orders []channelHeap
	turn   int
}

func newQueue(orders ...func(a, b *Channel) int) (q queue) {
	for slot, compare := range orders {
		q.orders = append(q.orders, channelHeap{compare: compare, slot: slot})
	}
	return q
}

func (q *queue) add(c *Channel) {
	for i := range q.orders {
		heap.Push(&q.orders[i], c)
	}
}

func (q *queue) remove(c *Channel) {
	for i := range q.orders {
		heap.Remove(&q.orders[i], int(c.index[i]))
	}
}

func (q *queue) size() int { return q.orders[0].Len() }

// first returns the first channel in the current order, or nil.
func (q *queue) first() *Channel {
	if q.size() == 0 {
		return nil
	}
	return q.orders[q.turn].channels[0]
}

func (q *queue) nextOrder() { q.turn = (q.turn + 1) % len(q.orders) }

// channelHeap is a priority queue of channels.
type channelHeap struct {
	channels []*Channel
	compare  func(a, b *Channel) int
	slot     int // the element of Channel.index that it uses
}

func byAge(a, b *Channel) int             { return cmp.Compare(a.Order, b.Order) }
func byStrikesPerEvent(a, b *Channel) int { return cmp.Compare(a.rank(), b.rank()) }
func byRetryTime(a, b *Channel) int       { return a.history.retryAt.Compare(b.history.retryAt) }

// byStrikes puts parked channels last, because the others are more likely to work.
func byStrikes(a, b *Channel) int {
	switch {
	case a.Parked() == b.Parked():
		return cmp.Compare(a.strikes(), b.strikes())
	case a.Parked():
		return 1
	}
	return -1
}

func (h *channelHeap) Len() int { return len(h.channels) }

func (h *channelHeap) Less(i, j int) bool {
	a, b := h.channels[i], h.channels[j]
	if order := h.compare(a, b); order != 0 {
		return order < 0
	}
	return a.ticket < b.ticket
}

func (h *channelHeap) Swap(i, j int) {
	h.channels[i], h.channels[j] = h.channels[j], h.channels[i]
	h.channels[i].index[h.slot], h.channels[j].index[h.slot] = int32(i), int32(j)
}

func (h *channelHeap) Push(x any) {
	c := x.(*Channel)
	c.index[h.slot] = int32(len(h.channels))
	h.channels = append(h.channels, c)
}

func (h *channelHeap) Pop() any {
	const keptCapacity = 256
	last := len(h.channels) - 1
	c := h.channels[last]
	h.channels = slices.Delete(h.channels, last, last+1)
	if last == 0 && cap(h.channels) > keptCapacity {
		h.channels = nil
	}
	return c
}
