// Package dialects is the multi-protocol workload of the simulator and the chaos runner. Ably, Pusher and Centrifugo clients join and leave
// presence channels as changing users, and the Centrifugo clients recover a stream that a backend publishes to. The package records what
// they observe; package checker judges it.
package dialects

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// The credentials that the app must be configured with.
const (
	PusherAppID  = "1"
	PusherKey    = "pusher-key"
	PusherSecret = "pusher-secret-0123456789"

	tokenSecret = "centrifugo-token-secret-0123456789"
	apiKey      = "centrifugo-api-key-0123456789"
)

// CentrifugoSettings is the app's centrifugo section, in JSON.
const CentrifugoSettings = `{"client":{"token":{"hmac_secret_key":"` + tokenSecret + `"}},"http_api":{"key":"` + apiKey + `"},` +
	`"channel":{"namespaces":[{"name":"stream","presence":true,"history_size":1000,"history_ttl":"300s","force_recovery":true,` +
	`"allow_subscribe_for_client":true},{"name":"once","presence":true,"history_size":10,"history_ttl":"30s","history_meta_ttl":"60s",` +
	`"force_recovery":true,"allow_subscribe_for_client":true}]}}`

// Config describes a workload.
type Config struct {
	HTTP     *http.Client
	Key      string          // the app's Ably key
	Nodes    func() []string // client addresses
	Seed     uint64
	Clients  int           // per dialect
	Channels int           // presence channels, and as many streams
	Every    time.Duration // between publishes on each stream
}

// Session is one connection of a user to one channel. A zero time means "not yet".
type Session struct {
	Client        string
	Node          int // index in Config.Nodes
	Channel, User string
	Asked         time.Time // before the connection was opened
	Confirmed     time.Time // the subscription and the presence enter were confirmed
	Left          time.Time // the client gave it up, or learned that it had ended
	Why           string
}

// Channels returns the session's channel and the pseudo-channel of its user.
func (s *Session) Channels() []string {
	return []string{s.Channel, checker.MemberChannel(s.Channel, s.User)}
}

// Observed is everything that the workload has recorded.
type Observed struct {
	Sessions []Session
	Streams  checker.Streams
	Problems []checker.Violation // responses that would make an official SDK give up
}

// Check returns the violations that can be found without the event log.
func (o *Observed) Check() []checker.Violation { return append(o.Streams.Check(), o.Problems...) }

// Recoveries counts the subscribe replies with "recovered: true".
func (o *Observed) Recoveries() (n int) {
	for _, s := range o.Streams.Subscriptions {
		n += len(s.Recoveries)
	}
	return n
}

func (o *Observed) String() string {
	confirmed := map[byte]int{}
	for _, s := range o.Sessions {
		if !s.Confirmed.IsZero() {
			confirmed[s.Client[0]]++
		}
	}
	return fmt.Sprintf("%d Ably, %d Pusher and %d Centrifugo presence sessions; %d stream publications, %d recoveries, %d subscriptions without recovery",
		confirmed['a'], confirmed['p'], confirmed['c'], len(o.Streams.Publishes), o.Recoveries(), len(o.Streams.Subscriptions))
}

// Group is a running workload. Its methods are safe for concurrent use.
type Group struct {
	cfg      Config
	began    time.Time
	users    []*user
	churn    context.Context
	EndChurn context.CancelFunc // ends the churn and the publishing; every other client stays connected
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu   sync.Mutex
	seen Observed
}

// Start runs the workload until Stop.
func Start(ctx context.Context, cfg Config) *Group {
	g := &Group{cfg: cfg, began: time.Now()}
	ctx, g.cancel = context.WithCancel(ctx)
	g.churn, g.EndChurn = context.WithCancel(ctx)
	for i := range cfg.Clients {
		channel := i % cfg.Channels
		for _, u := range []*user{
			{name: fmt.Sprint("ably-", i), channel: presenceChannel(channel), protocol: ably{}},
			{name: fmt.Sprint("pusher-", i), channel: presenceChannel(channel), protocol: pusher{}},
			{name: fmt.Sprint("centrifugo-", i), channel: streamChannel(channel), protocol: &centrifugo{}},
		} {
			u.group, u.stays, u.rng = g, i%2 == 0, g.random(len(g.users))
			g.users = append(g.users, u)
			g.running.Go(func() { u.run(ctx) })
		}
	}
	for i := range cfg.Channels {
		g.running.Go(func() { g.publish(i) })
	}
	return g
}

func presenceChannel(i int) string { return fmt.Sprint("presence:", i) }
func streamChannel(i int) string   { return fmt.Sprint("stream:", i) }

// Channels lists the channels that the workload uses.
func (g *Group) Channels() (names []string) {
	for i := range g.cfg.Channels {
		names = append(names, presenceChannel(i), streamChannel(i))
	}
	return names
}

func (g *Group) random(purpose int) *rand.Rand {
	return rand.New(rand.NewPCG(g.cfg.Seed, uint64(9000+purpose)))
}

// Stop disconnects all clients and waits for them.
func (g *Group) Stop() {
	g.cancel()
	g.running.Wait()
	g.cfg.HTTP.CloseIdleConnections()
}

// Unsettled names a client that has not reached its final state after EndChurn. It returns "" if all have.
func (g *Group) Unsettled() (what string) {
	g.record(func(o *Observed) {
		last := map[string]Session{}
		for _, s := range o.Sessions {
			last[s.Client] = s
		}
		for _, u := range g.users {
			s := last[u.name]
			if u.stays && (s.Confirmed.IsZero() || !s.Left.IsZero()) || !u.stays && !s.Asked.IsZero() && s.Left.IsZero() {
				what = fmt.Sprintf("client %s is not settled; its last session ended with: %s", u.name, u.lastEnd)
			}
		}
	})
	return what
}

// Observed returns a copy of everything recorded so far.
func (g *Group) Observed() (out *Observed) {
	g.record(func(o *Observed) {
		// The slices within a subscription are only appended to, so they can be shared.
		out = &Observed{Sessions: slices.Clone(o.Sessions), Problems: slices.Clone(o.Problems), Streams: checker.Streams{
			Publishes: slices.Clone(o.Streams.Publishes), Subscriptions: slices.Clone(o.Streams.Subscriptions),
		}}
	})
	return out
}

func (g *Group) record(f func(*Observed)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f(&g.seen)
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
