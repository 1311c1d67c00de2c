package main

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"innkeeper/cmd/internal/load"
)

const crowdUsers = 10_000

var socketIDInGreeting = regexp.MustCompile(`\d+\.\d+`)

// crowd has Pusher users join one presence channel through three nodes, each on a connection of its own, and checks that every one of
// them ends up with all users. The traffic grows with the square of their number.
func (b *bench) crowd(ctx context.Context) error {
	users := crowdUsers
	if b.Quick {
		users = 500
	}
	c, err := b.start(ctx, 3, dialectTuning)
	if err != nil {
		return err
	}
	defer c.stop()
	group, known := newSubscriberGroup(users), load.NewCounters(users)
	defer group.close()
	used, took, err := c.during(func() error {
		err := load.InParallel(ctx, users, func(ctx context.Context, i int) error {
			request := func(greeting []byte) []byte { return joinCrowd(string(socketIDInGreeting.Find(greeting)), i) }
			return group.subscribe(ctx, i, c.client[i%len(c.client)], dialectClients[1], fanoutBuffer, request, func(frame []byte) {
				for range usersIn(frame) {
					known.Add(i)
				}
			})
		})
		if err != nil {
			return err
		}
		return known.Await(ctx, int64(users), group.broken)
	})
	if err != nil {
		return err
	}
	if total := known.Total(); total != int64(users)*int64(users) {
		return fmt.Errorf("the %d users know %d members in all, so some were announced twice", users, total)
	}
	b.note(fmt.Sprintf("%d Pusher users join one presence channel and all see each other, three nodes", users),
		fmt.Sprintf("%v, %v of CPU", took.Round(100*time.Millisecond), used.Round(100*time.Millisecond)), "–")
	return nil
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
