package main

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"time"

	"innkeeper/cmd/internal/load"
)

const (
	crowdUsers = 10_000
	crowdWave  = 1_000 // users that subscribe simultaneously
)

var socketIDInGreeting = regexp.MustCompile(`\d+\.\d+`)

// crowd connects Pusher users to three nodes, each on a connection of its own. They then subscribe to one presence channel in waves, and
// every one of them must end up with every user exactly once.
//
// Every user learns of every other one, from the member list or from member_added, so the traffic grows with the square of their number. Waves keep
// the run short: a node writes the events of one wave to a socket together, whereas single joins would need 50 million writes.
func (b *bench) crowd(ctx context.Context) error {
	users, wave := crowdUsers, crowdWave
	if b.Quick {
		users, wave = 500, 100
	}
	c, err := b.start(ctx, 3, dialectTuning)
	if err != nil {
		return err
	}
	defer c.stop()
	cr := &crowdClients{group: newSubscriberGroup(users), known: load.NewCounters(users), release: make([]chan struct{}, users), results: make(chan error, users)}
	ctx, cancel := context.WithCancel(ctx)
	defer cr.group.close()
	defer cr.joining.Wait()
	defer cancel()
	err = load.InParallel(ctx, users, func(_ context.Context, i int) error { return cr.connect(ctx, i, c.client[i%len(c.client)]) })
	if err != nil {
		return err
	}
	var slowest time.Duration
	used, took, err := c.during(func() error {
		for from := 0; from < users; from += wave {
			began := time.Now()
			if err := cr.join(ctx, from, from+wave); err != nil {
				return fmt.Errorf("users %d to %d: %w", from, from+wave-1, err)
			}
			slowest = max(slowest, time.Since(began))
		}
		return nil
	})
	if err != nil {
		return err
	}
	if total := cr.known.Total(); total != int64(users)*int64(users) {
		return fmt.Errorf("the %d users know %d members in all, so some were announced twice", users, total)
	}
	const precision = 100 * time.Millisecond
	b.note(fmt.Sprintf("%d Pusher users join one presence channel, %d at a time, and all see each other, three nodes", users, wave),
		fmt.Sprintf("%v, %v of CPU; slowest wave %v", took.Round(precision), used.Round(precision), slowest.Round(precision)), "–")
	return nil
}

// crowdClients are the connections of the scenario.
type crowdClients struct {
	group   *subscriberGroup
	known   load.Counters   // the members that each user knows
	release []chan struct{} // closed when a user may subscribe
	results chan error      // of the subscriptions
	joining sync.WaitGroup
}

// connect opens a user's connection and returns when it is established. The user subscribes when join releases it.
func (c *crowdClients) connect(ctx context.Context, user int, addr string) error {
	established := make(chan struct{})
	c.release[user] = make(chan struct{})
	request := func(greeting []byte) []byte {
		close(established)
		select {
		case <-c.release[user]:
		case <-ctx.Done():
		}
		return joinCrowd(string(socketIDInGreeting.Find(greeting)), user)
	}
	c.joining.Go(func() {
		c.results <- c.group.subscribe(ctx, user, addr, dialectClients[1], fanoutBuffer, request, func(frame []byte) {
			for range usersIn(frame) {
				c.known.Add(user)
			}
		})
	})
	select {
	case <-established:
		return nil
	case err := <-c.results:
		return err
	}
}

// join lets a range of users subscribe simultaneously, and waits until all users so far know each other.
func (c *crowdClients) join(ctx context.Context, from, to int) error {
	for _, release := range c.release[from:to] {
		close(release)
	}
	for range to - from {
		if err := <-c.results; err != nil {
			return err
		}
	}
	return c.known[:to].Await(ctx, int64(to), c.group.broken)
}

func joinCrowd(socketID string, user int) []byte {
	data := fmt.Sprintf(`{"user_id":%d}`, user)
	auth := pusherApp.Key + ":" + pusherApp.Sign(socketID+":presence-crowd:"+data)
	return fmt.Appendf(nil, `{"event":"pusher:subscribe","data":{"channel":"presence-crowd","auth":%q,"channel_data":%q}}`, auth, data)
}

// usersIn returns how many users a frame introduces.
func usersIn(frame []byte) int {
	const count = `\"count\":`
	if bytes.HasPrefix(frame, []byte(`{"event":"pusher_internal:member_added"`)) {
		return 1
	}
	_, rest, _ := bytes.Cut(frame[max(0, len(frame)-32):], []byte(count))
	n, _ := strconv.Atoi(string(bytes.TrimRight(rest, `}"`)))
	return n
}
