package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	sdk "innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/load"
)

// memberWindow is the number of unacknowledged presence changes per connection.
const memberWindow = 64

// members measures member transitions on three nodes. Each connection makes new users enter and leave its own channel, and each user
// causes one member_added and one member_removed.
func (b *bench) members(ctx context.Context) error {
	connections, users := 96, 2_000 // users per connection
	if b.Quick {
		connections, users = 24, 250
	}
	c, err := b.start(ctx, 3, tuning{vacatedDelay: 50 * time.Millisecond, idleClose: time.Minute, retention: 2 * time.Minute, memberEvents: true})
	if err != nil {
		return err
	}
	defer c.stop()
	if err := c.awaitMemberEvents(ctx); err != nil {
		return err
	}
	channel := func(i int) string { return fmt.Sprintf("bench:members-%d", i) }
	conns, err := open(ctx, c.client, connections, 64<<10, channel, nil)
	if err != nil {
		return err
	}
	defer conns.Close()
	if err := c.awaitEvents(ctx, uint64(connections)); err != nil { // one occupied per channel
		return err
	}

	transitions := 2 * connections * users
	used, took, err := c.during(func() error {
		err := each(ctx, conns, func(ctx context.Context, conn *load.Client) error {
			return enterAndLeave(ctx, conn, channel(slices.Index(conns, conn)), users)
		})
		if err != nil {
			return err
		}
		return c.awaitEvents(ctx, uint64(connections+transitions))
	})
	if err != nil {
		return err
	}
	b.atLeast("member transitions committed, 3 nodes", float64(transitions)/took.Seconds(), "/s", 20_000)
	b.note("CPU per member transition, all nodes, including the presence change", fmt.Sprintf("%.3g µs", micros(used)/float64(transitions)), "–")
	return nil
}

func enterAndLeave(ctx context.Context, conn *load.Client, channel string, users int) error {
	for i := range users {
		user := fmt.Sprint("user-", i)
		if err := conn.Enter(channel, user, ""); err != nil {
			return err
		}
		if err := conn.Leave(channel, user); err != nil {
			return err
		}
		if err := conn.AwaitAcks(ctx, memberWindow); err != nil {
			return err
		}
	}
	return conn.AwaitAcks(ctx, 0)
}

// awaitMemberEvents waits until every node has seen the feature level that member events require.
func (c *cluster) awaitMemberEvents(ctx context.Context) error {
	for _, addr := range c.client {
		for {
			_, err := sdk.Endpoint{Key: key}.Call(ctx, "GET", addr, "/members", &struct{}{})
			if err == nil {
				break
			}
			if sleep(ctx, 20*time.Millisecond) != nil {
				return fmt.Errorf("member events do not start: %w", err)
			}
		}
	}
	return nil
}
