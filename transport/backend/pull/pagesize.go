package pull

import (
	"context"

	"innkeeper/transport/internal/jsonscan"
	"innkeeper/transport/limits/inflight"
)

const (
	// maxPageBytes ends a page early. Clients choose channel names, so without it they could make a page too large for any node to send.
	maxPageBytes = 2 << 20
	// entryBytes is about what an entry takes in JSON, apart from its names.
	entryBytes = 128
)

// pageSize estimates the size of a response while it is collected.
type pageSize int

func (s *pageSize) add(channel, user string) {
	*s += pageSize(entryBytes + jsonscan.QuotedLen(channel) + jsonscan.QuotedLen(user))
}

func (s *pageSize) full() bool { return *s >= maxPageBytes }

// charge fails if the node has no memory for the response, which is cheaper before it is encoded.
func (s *pageSize) charge(ctx context.Context) error {
	if refusal := inflight.Cover(ctx, int(*s)); refusal != nil {
		return refusal
	}
	return nil
}
