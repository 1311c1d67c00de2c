package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

const (
	smallApps = 20
	// siblingApps is how many of the large apps belong to one account. The others have an account each.
	siblingApps = 4
	// subscriptionsEach is the default of channels.per_connection.
	subscriptionsEach = 200
	subscriberApp     = "subscriber"
)

func keyOf(app string) string { return app + ".root:secret" }

func smallApp(i int) string { return fmt.Sprint("small", i) }

func largeApp(i int) string { return fmt.Sprint("large", i) }

// tenantsRun fills a cluster with an app that only subscribes and with many apps that publish, and then restarts a node. Small apps must
// never be refused, and no node may exceed its size.
type tenantsRun struct {
	*memoryRun
	large         int
	subscriptions atomic.Int64
	served        atomic.Int64 // visits of small apps
	readers       sync.WaitGroup
}

func (r *tenantsRun) apps() string {
	var text strings.Builder
	add := func(app, account string) {
		fmt.Fprintf(&text, "- {id: %s, account: %s, keys: [{key: %q}]}\n", app, account, keyOf(app))
	}
	add(subscriberApp, subscriberApp)
	for i := range smallApps {
		add(smallApp(i), smallApp(i))
	}
	for i := range r.large {
		add(largeApp(i), largeApp(max(i, siblingApps-1)))
	}
	return text.String()
}

func (r *tenantsRun) run(ctx context.Context, dir string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	var running sync.WaitGroup
	defer func() {
		cancel()
		running.Wait()
		r.readers.Wait()
		r.kill()
	}()
	if err := r.start(ctx, dir, r.apps()); err != nil {
		return nil, err
	}
	// A node admits more clients in the minute after the members have changed. What the subscriber takes then must not lock others out later.
	settled := time.Now().Add(70 * time.Second)
	running.Go(func() { r.watchMemory(ctx) })
	for i := range smallApps {
		running.Go(func() { r.keepVisiting(ctx, i) })
	}
	r.subscribe(ctx, r.ps.procs[0])
	fmt.Printf("      one app holds %d subscriptions on %s\n", r.subscriptions.Load(), r.ps.procs[0].Name)
	r.fillLargeApps(ctx)
	fmt.Printf("      %d large apps retain %.1f MB\n", r.large, float64(r.retained.Load())/1e6)
	pass(ctx, time.Until(settled))
	r.subscribe(ctx, r.ps.procs[1])
	fmt.Printf("      the app holds %d subscriptions on two nodes\n", r.subscriptions.Load())

	p := r.ps.procs[2]
	r.faulty.Store(p)
	p.Signal(syscall.SIGTERM)
	<-p.Gone()
	pass(ctx, 15*time.Second)
	if err := r.ps.start(p); err != nil {
		return nil, err
	}
	if err := r.ps.ready(ctx, p); err != nil {
		return nil, err
	}
	pass(ctx, 10*time.Second)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	fmt.Printf("      %d small apps served %d new clients\n", smallApps, r.served.Load())
	if status, err := r.ps.procs[0].status(); err != nil {
		return nil, err
	} else if blamed := status.AppsOutOfMemory; !slices.Contains(blamed, largeApp(0)) || slices.ContainsFunc(blamed, func(app string) bool { return strings.HasPrefix(app, "small") }) {
		r.fail("the status must name the large apps and no small one, but names %v", blamed)
	}
	return r.judge()
}

// keepVisiting acts as the users of a small app. Each connects, subscribes and leaves, and every third one publishes 100 bytes.
func (r *tenantsRun) keepVisiting(ctx context.Context, app int) {
	key := keyOf(smallApp(app))
	pass(ctx, time.Duration(app)*100*time.Millisecond)
	for i := app; ctx.Err() == nil; i++ {
		p := r.healthy(i / 3)
		conn, err := attachOn(ctx, p, key, "room")
		if r.note(ctx, "a client of "+smallApp(app), p, err); err == nil {
			r.served.Add(1)
			if i%3 == 0 {
				r.note(ctx, "a publish of "+smallApp(app), p, postText(ctx, p, key, "room", strings.Repeat("x", 100)))
			}
			conn.Close()
		}
		pass(ctx, 3*time.Second)
	}
}

// subscribe adds connections with many subscriptions to a node, until they have been refused for three seconds. The first refusals can
// rest on estimates, which the node's next garbage collection corrects.
func (r *tenantsRun) subscribe(ctx context.Context, p *proc) {
	names := make([]string, subscriptionsEach)
	for i := range names {
		names[i] = fmt.Sprint("news:", i)
	}
	for refused := 0; refused < 6 && ctx.Err() == nil; {
		conn, _, err := client.Endpoint{Key: keyOf(subscriberApp), Format: wire.JSON}.Connect(ctx, p.Client)
		if err == nil {
			if err = conn.Attach(ctx, names...); err != nil {
				conn.Close()
			}
		}
		if err != nil {
			if refused++; !strings.Contains(err.Error(), "share of") {
				r.note(ctx, "the subscribing app was refused for another reason than its share", p, err)
			}
			pass(ctx, 500*time.Millisecond)
			continue
		}
		r.subscriptions.Add(subscriptionsEach)
		r.readers.Go(func() {
			defer conn.Close()
			for err == nil {
				_, err = conn.Receive(ctx)
			}
			if ctx.Err() == nil {
				r.fail("a client of the subscribing app was disconnected from %s: %v", p.Name, err)
			}
		})
	}
}

// fillLargeApps lets the apps of one account publish in turn until they are refused, and then the others, several at a time. Each ends with
// small messages, so that it takes all that it can get.
func (r *tenantsRun) fillLargeApps(ctx context.Context) {
	fill := func(app int) {
		for _, size := range []int{50_000, 2000} {
			data := strings.Repeat("x", size)
			for i, refused := app, 0; refused < 4 && ctx.Err() == nil; i++ {
				if postText(ctx, r.healthy(i), keyOf(largeApp(app)), fmt.Sprint("flood:", i%64), data) == nil {
					r.retained.Add(int64(size))
				} else {
					refused++
					pass(ctx, 150*time.Millisecond)
				}
			}
		}
	}
	for next, together := 0, 1; next < r.large; {
		if next >= siblingApps {
			together = 8
		}
		var batch sync.WaitGroup
		for end := min(next+together, r.large); next < end; next++ {
			app := next
			batch.Go(func() { fill(app) })
		}
		batch.Wait()
	}
}
