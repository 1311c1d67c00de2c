package tagfilter

import (
	"bytes"
	"hash/maphash"
	"sync/atomic"

	"innkeeper/channel/frame"
	"innkeeper/transport/centrifugo/publication"
)

// Selector applies a filter to messages. It implements gateway.Selector.
type Selector struct{ Filter Filter }

// Selects reports whether the filter matches the tags of a message.
func (s *Selector) Selects(m *frame.Message) bool { return s.Filter(tagsOf(m)) }

// recentTags holds the tags of the latest messages, because every subscriber with a filter examines the same message in turn.
var (
	recentTags [32]atomic.Pointer[parsedTags]
	seed       = maphash.MakeSeed()
)

type parsedTags struct {
	name   string
	extras []byte
	tags   map[string]string
}

func tagsOf(m *frame.Message) map[string]string {
	slot := &recentTags[maphash.Bytes(seed, m.Extras)%uint64(len(recentTags))]
	p := slot.Load()
	if p == nil || p.name != m.Name || !bytes.Equal(p.extras, m.Extras) {
		p = &parsedTags{m.Name, bytes.Clone(m.Extras), publication.Tags(m)}
		slot.Store(p)
	}
	return p.tags
}
