package fsm

import (
	"slices"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
)

// channelIndex finds the events of one channel in a full chunk. It is derived from the chunk, is freed with it, and is never stored.
//
// The entries are sorted. Each has 22 bits of the channel's hash, followed by a value below chunkEvents. In the shared log, that is the
// event's position in the chunk. A fold can only be decoded forward, so there it is the event's kind.
type channelIndex []uint32

// channelTag returns the lowest entry that a channel can have.
func channelTag(app, channel string) uint32 { return uint32(ring.Hash(app, channel)) * chunkEvents }

func (x *channelIndex) add(t *rawTransition, value uint64) {
	*x = append(*x, channelTag(text(t.app), text(t.channel()))+uint32(value))
}

// find returns the entries with a tag. Some may belong to another channel.
func (x channelIndex) find(tag uint32) channelIndex {
	from, _ := slices.BinarySearch(x, tag)
	to := from
	for to < len(x) && x[to]-tag < chunkEvents {
		to++
	}
	return x[from:to]
}

// indexIfFull builds the index of a chunk that receives no more events. Only the first and the last chunk of a fold can be smaller.
func (c *foldChunk) indexIfFull() {
	if len(c.data) < foldChunkBytes {
		return
	}
	index := make(channelIndex, 0, c.count)
	fold{chunks: []*foldChunk{c}}.walk(0, func(e *rawEvent, _ []byte) bool {
		index.add(&e.rawTransition, uint64(e.kind))
		return true
	})
	slices.Sort(index)
	c.channels = index
}

// channelSearch collects the newest events of one channel.
type channelSearch struct {
	app, channel string
	limit        int
	wanted       func(event.Kind) bool

	found   []rawEvent // newest first; it can exceed the limit
	decoded int        // events that were examined
}

func (s *channelSearch) run(v *appView) {
	tag := channelTag(s.app, s.channel)
	s.searchShared(v.shared, v.seqs, tag)
	s.searchFold(v.waiting, tag)
	s.searchFold(v.folded, tag)
}

func (s *channelSearch) done() bool { return len(s.found) >= s.limit }

func (s *channelSearch) examine(e *rawEvent) {
	s.decoded++
	ofChannel := text(e.channel()) == s.channel && text(e.app) == s.app
	if ofChannel && s.wanted(e.kind) {
		s.found = append(s.found, *e)
	}
}

// searchShared visits only the chunks that have one of seqs, which are those of the app.
func (s *channelSearch) searchShared(v eventView, seqs []uint64, tag uint32) {
	examine := func(seq uint64) {
		if seq >= v.first && !s.done() {
			e, _ := v.at(seq)
			s.examine(&e)
		}
	}
	for len(seqs) > 0 && !s.done() {
		chunk := seqs[len(seqs)-1] / chunkEvents
		start := chunk * chunkEvents
		inChunk := seqsAfter(seqs[max(len(seqs)-chunkEvents, 0):], max(start, 1)-1)
		seqs = seqs[:len(seqs)-len(inChunk)]
		if chunk == v.last/chunkEvents { // its index is still being written
			for _, seq := range slices.Backward(inChunk) {
				examine(seq)
			}
			continue
		}
		for _, entry := range slices.Backward(v.chunks[chunk-v.first/chunkEvents].channels.find(tag)) {
			examine(start + uint64(entry-tag))
		}
	}
}

func (s *channelSearch) searchFold(f fold, tag uint32) {
	wanted := func(entry uint32) bool { return s.wanted(event.Kind(entry - tag)) }
	for i := len(f.chunks) - 1; i >= 0 && !s.done(); i-- {
		index := f.chunks[i].channels
		mayHave := index == nil || slices.ContainsFunc(index.find(tag), wanted)
		if !mayHave {
			continue
		}
		newer := len(s.found)
		fold{chunks: f.chunks[i : i+1]}.walk(0, func(e *rawEvent, _ []byte) bool {
			s.examine(e)
			return true
		})
		slices.Reverse(s.found[newer:])
	}
}
