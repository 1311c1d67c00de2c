package activeusers

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/wakeup"
	"innkeeper/transport/billing/meter"
)

const (
	// sendEvery bounds what a crash loses. Every period begins at a multiple of it.
	sendEvery      = 500 * time.Millisecond
	requestTimeout = 5 * time.Second
)

var errUnconfirmed = errors.New("the leader has not committed all active users")

// Collector passes the users of one node to the leader. It is safe for concurrent use.
type Collector struct {
	c     *Config
	local *Counter
	due   wakeup.Signal
	// stopping means that the node accepts no further connections.
	stopping atomic.Bool

	mu   sync.Mutex
	apps map[string]*collectedApp // those that have had a user since they last had no connections
}

type collectedApp struct {
	assignment
	// stale means that users are connected who have not been added under the assignment.
	stale bool
}

func newCollector(c *Config) *Collector {
	return &Collector{c: c, due: wakeup.New(), apps: map[string]*collectedApp{}}
}

// Note counts the user of a connection that is already one of its app's. It does not block.
func (c *Collector) Note(app, user string) {
	nowMs, counting := c.c.Clock.Now().UnixMilli(), c.c.counting()
	c.mu.Lock()
	a := c.apps[app]
	if a == nil {
		a = &collectedApp{assignment: assignment{App: strings.Clone(app)}}
		c.apps[a.App] = a
		c.due.Raise()
	}
	c.reassign(a, nowMs)
	a.stale = a.stale || !counting
	current := a.assignment
	c.mu.Unlock()
	if counting && current.Owner.Incarnation != 0 {
		c.c.Backlog.add(current, digestOf(user))
	}
}

// reassign follows a move of the app and the end of a period. An app that is being deleted keeps its assignment.
func (c *Collector) reassign(a *collectedApp, nowMs int64) {
	owner, exists := c.c.Apps.Owner(a.App)
	if p := a.period(); !exists || owner == a.Owner && p.FromMs <= nowMs && nowMs < p.ToMs {
		return
	}
	a.stale = a.stale || a.Owner.Incarnation != 0
	start := meter.Month.Start(nowMs)
	a.Owner, a.Month, a.Cycle = owner, meter.Period{FromMs: start, ToMs: meter.Month.End(start)}, c.c.Apps.Cycle(owner.Account, nowMs)
}

// addConnected counts the users who stay connected from one window to the next. It reports whether any app may still have such users.
func (c *Collector) addConnected() (watching bool) {
	nowMs, counting := c.c.Clock.Now().UnixMilli(), c.c.counting()
	var stale []assignment
	c.mu.Lock()
	for id, a := range c.apps {
		if !c.c.Apps.HasConnections(id) {
			delete(c.apps, id)
			continue
		}
		c.reassign(a, nowMs)
		if a.stale && counting && a.Owner.Incarnation != 0 {
			stale, a.stale = append(stale, a.assignment), false
		}
	}
	watching = len(c.apps) > 0
	c.mu.Unlock()
	for _, a := range stale {
		c.c.Apps.Users(a.App, func(user string) { c.c.Backlog.add(a, digestOf(user)) })
	}
	return watching
}

// Run sends the backlog until ctx ends. Without users, it sleeps.
func (c *Collector) Run(ctx context.Context) {
	var sending sync.WaitGroup
	defer sending.Wait()
	ready := wakeup.New()
	sending.Go(func() { // separately, so that a slow leader does not delay the start of a period
		for await(ctx, ready) {
			err := c.send(ctx, selection{})
			if err != nil && ctx.Err() == nil {
				c.c.Logger.Debug("active users are not committed yet; retrying", "err", err)
			}
		}
	})
	for busy := !c.c.Backlog.empty(); busy || await(ctx, c.due); {
		now := c.c.Clock.Now()
		if !sleep.For(ctx, now.Truncate(sendEvery).Add(sendEvery).Sub(now)) {
			return
		}
		busy = c.addConnected()
		if !c.c.Backlog.empty() {
			busy = true
			ready.Raise()
		}
	}
}

func await(ctx context.Context, s wakeup.Signal) bool {
	select {
	case <-s:
		return true
	case <-ctx.Done():
		return false
	}
}

// send delivers the selected users that were noted before the call. An app that fails does not hold up the others.
func (c *Collector) send(ctx context.Context, s selection) error {
	failed := map[assignment]bool{}
	for more := true; more; {
		var batches []batch
		batches, more = c.c.Backlog.peek(func(a assignment) bool { return s.has(a) && !failed[a] })
		if len(batches) == 0 {
			break
		}
		done, err := c.askLeader(ctx, batches)
		if err != nil {
			return err
		}
		for i, b := range batches {
			if i < len(done) && done[i] {
				c.c.Backlog.confirm(b)
			} else {
				failed[b.Assignment] = true
			}
		}
	}
	if len(failed) > 0 {
		return errUnconfirmed
	}
	return nil
}

func (c *Collector) askLeader(ctx context.Context, batches []batch) (done []bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	leader := c.c.Cluster.Leader()
	switch {
	case c.c.Cluster.IsLeader():
		return c.local.add(ctx, batches)
	case leader == "":
		return nil, errNoLeader
	}
	encoded, _ := json.Marshal(request{Add: batches}) // plain data
	answer, err := c.c.Cluster.Ask(ctx, leader, encoded)
	if err == nil {
		err = json.Unmarshal(answer, &done)
	}
	return done, err
}
