package gateway

import (
	"context"
	"sync"

	"innkeeper/channel/frame"
)

// PresenceCounts returns the numbers of members and users of a channel. The owner counts them, so the cost does not depend on the size
// of the channel. If the owner is below level 5, they are counted here, and concurrent callers share one read of the members.
func (c *Channels) PresenceCounts(ctx context.Context, app, name string) (frame.PresenceCounts, error) {
	page, err := c.Presence(ctx, app, name, frame.PresenceQuery{Count: true, Limit: 1})
	switch {
	case err != nil:
		return frame.PresenceCounts{}, err
	case page.Counts != nil:
		return *page.Counts, nil
	case !page.More:
		return countMembers(page.Members), nil
	}
	return c.hub.sharedCounts.get(ctx, channelKey{app, name}, func() (frame.PresenceCounts, error) {
		members, err := c.Members(ctx, app, name)
		return countMembers(members), err
	})
}

func countMembers(members []frame.Member) frame.PresenceCounts {
	var counter frame.MemberCounter
	for i := range members {
		counter.Add(&members[i])
	}
	return counter.Counts()
}

// sharedCounts coalesces requests for the counts of a channel. Unlike with singleflight, a caller uses only the result of a read that
// began after its call, so the result includes the caller's own earlier changes. The zero value is ready for use.
type sharedCounts struct {
	mu       sync.Mutex
	channels map[channelKey]*sharedCount // those with callers
}

type sharedCount struct {
	// Guarded by sharedCounts.mu.
	callers int
	started uint64 // the number of reads

	lock     chan struct{} // guards the fields below, and is held during a read; a caller can stop waiting for it
	counts   frame.PresenceCounts
	fromRead uint64 // the number of the read that returned counts
}

// get returns the result of read, or of another caller's. Errors are not shared, because they may concern only one caller's context.
func (s *sharedCounts) get(ctx context.Context, key channelKey, read func() (frame.PresenceCounts, error)) (frame.PresenceCounts, error) {
	c, earlierReads := s.join(key)
	defer s.leave(key, c)
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return frame.PresenceCounts{}, ctx.Err()
	}
	if c.fromRead > earlierReads {
		return c.counts, nil
	}
	s.mu.Lock()
	c.started++
	number := c.started
	s.mu.Unlock()
	counts, err := read()
	if err == nil {
		c.counts, c.fromRead = counts, number
	}
	return counts, err
}

func (s *sharedCounts) join(key channelKey) (c *sharedCount, earlierReads uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c = s.channels[key]; c == nil {
		if s.channels == nil {
			s.channels = map[channelKey]*sharedCount{}
		}
		c = &sharedCount{lock: make(chan struct{}, 1)}
		s.channels[key] = c
	}
	c.callers++
	return c, c.started
}

func (s *sharedCounts) leave(key channelKey, c *sharedCount) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.callers--; c.callers == 0 {
		delete(s.channels, key)
	}
}
