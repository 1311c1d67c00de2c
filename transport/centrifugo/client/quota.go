package client

import (
	"sync"
	"time"

	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/limits"
)

// quota applies an app's connection limits. As in Centrifugo, they count the connections of one node.
type quota struct {
	started time.Time

	mu     sync.Mutex
	open   int
	rate   limits.Bucket
	byUser map[string]int // only connections that were made under a user_connection_limit
}

// admits applies connection_limit and connection_rate_limit to a handshake.
func (q *quota) admits(c *settings.Client) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.ConnectionLimit > 0 && q.open >= c.ConnectionLimit {
		return false
	}
	if rate := float64(c.ConnectionRateLimit); rate > 0 {
		_, ok := q.rate.Take(time.Since(q.started), 1, rate, rate)
		return ok
	}
	return true
}

func (q *quota) addOpen(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open += n
}

// acquireUser counts a connection of a user, unless the user has reached the limit.
func (q *quota) acquireUser(user string, limit int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byUser[user] >= limit {
		return false
	}
	if q.byUser == nil {
		q.byUser = make(map[string]int)
	}
	q.byUser[user]++
	return true
}

func (q *quota) releaseUser(user string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byUser[user]--; q.byUser[user] == 0 {
		delete(q.byUser, user)
	}
}
