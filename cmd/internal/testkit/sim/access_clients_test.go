//go:build integration

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

const (
	// sessionSpan bounds one connection or request. It is below nodetest.Patience, after which a silent node would fail the test.
	sessionSpan = 45 * time.Second
	// The channels of every incarnation. The first is stored, and the last is only in memory.
	storedChannel, presenceChannel, memoryChannel = "private:a", "presence:a", "memory"
)

// credential is a grant with what its clients present.
type credential struct {
	Grant
	index  int    // in accessRun.credentials
	secret string // a whole Ably key, or the secret of another dialect
}

// mark appears in everything that a credential's clients write. A message also has the time at which it was sent.
// It is long enough not to occur by chance in an ID, which is base64.
var mark = regexp.MustCompile(`written-by-(\d+)-(?:at-(\d+))?`)

func (c *credential) mark() string { return fmt.Sprintf("written-by-%d-", c.index) }

// accessRun runs the clients of apps that change, and records what they are allowed to do.
type accessRun struct {
	*Sim
	t       *testing.T
	clients sync.WaitGroup
	faults  sync.WaitGroup

	mu          sync.Mutex
	credentials []*credential
	hosts       int
	observed    Access
}

func (r *accessRun) newCredential(app string, incarnation int, name, secret string) *credential {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &credential{Grant{app, incarnation, fmt.Sprint(name, " ", len(r.credentials))}, len(r.credentials), secret}
	r.credentials = append(r.credentials, c)
	return c
}

// deny records that a change has taken effect. Call reverse before asking for its reversal.
func (r *accessRun) deny(why string, credentials ...*credential) (reverse func()) {
	r.note("app %s: %s", credentials[0].App, why)
	r.mu.Lock()
	defer r.mu.Unlock()
	first := len(r.observed.Denials)
	for _, c := range credentials {
		r.observed.Denials = append(r.observed.Denials, Denial{Grant: c.Grant, Why: why, From: time.Now()})
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		for i := range credentials {
			r.observed.Denials[first+i].Until = time.Now()
		}
	}
}

// succeeded records a request that was accepted.
func (r *accessRun) succeeded(c *credential, how string, began time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observed.Uses = append(r.observed.Uses, Use{Grant: c.Grant, How: how, From: began, Until: time.Now()})
}

// received records the marks in a text. A message proves that its author could publish, and that the client could still read afterward.
func (r *accessRun) received(c *credential, how, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, match := range mark.FindAllStringSubmatch(text, -1) {
		index, _ := strconv.Atoi(match[1])
		author := &r.credentials[index].Grant
		use := Use{Grant: c.Grant, How: how, Until: time.Now(), Author: author}
		if ms, err := strconv.ParseInt(match[2], 10, 64); err == nil {
			use.From = time.UnixMilli(ms)
			r.observed.Uses = append(r.observed.Uses, Use{Grant: *author, How: "a publish that was delivered", From: use.From, Until: use.Until})
		}
		r.observed.Uses = append(r.observed.Uses, use)
	}
}

// visitor is a client with an address of its own.
type visitor struct {
	run  *accessRun
	http *http.Client
	rng  *rand.Rand
}

func (r *accessRun) newVisitor() *visitor {
	r.mu.Lock()
	r.hosts++
	n := r.hosts
	r.mu.Unlock()
	host := r.Net.Host(fmt.Sprintf("10.7.%d.%d", n/250, 1+n%250))
	ports := strings.NewReplacer(nodetest.ClientPort, fmt.Sprint(":", clientPort), nodetest.AdminPort, fmt.Sprint(":", adminPort))
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return host.Dial(ctx, ports.Replace(addr))
	}
	return &visitor{r, &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}, r.random(uint64(8000 + n))}
}

// visit calls f with a client of one of the nodes.
func (v *visitor) visit(ctx context.Context, nodes []*Node, c *credential, f func(*nodetest.App)) {
	ctx, cancel := context.WithTimeout(ctx, sessionSpan)
	defer cancel()
	a := nodetest.Outside(ctx, v.run.t, v.http).On(nodes[v.rng.IntN(len(nodes))].Index)
	a.ID, a.Key, a.Secret = c.App, c.secret, c.secret
	f(a)
}

// keepVisiting starts a client that calls f again and again, whether or not it is refused, until ctx ends.
func (r *accessRun) keepVisiting(ctx context.Context, c *credential, f func(*nodetest.App)) {
	v := r.newVisitor()
	r.clients.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(between(v.rng, 700*time.Millisecond, 2*time.Second)) {
			v.visit(ctx, r.Nodes(), c, f)
		}
	})
}

func (r *accessRun) subscribe(ctx context.Context, c *credential, entry string, withKey bool) {
	r.keepVisiting(ctx, c, func(a *nodetest.App) {
		// The mark in a channel's name reaches the state events.
		s, err := a.Open(entry, nodetest.User{ID: c.mark(), Info: c.mark(), WithKey: withKey}, storedChannel, presenceChannel, "private:"+c.mark())
		if err != nil {
			return
		}
		for text := range s.Messages {
			r.received(c, "a subscription over "+entry, text)
		}
	})
}

func (r *accessRun) publish(ctx context.Context, c *credential, entry, channel string) {
	r.keepVisiting(ctx, c, func(a *nodetest.App) {
		s, err := a.Open(entry, nodetest.User{ID: c.mark()}, channel)
		for ; err == nil; time.Sleep(time.Second) {
			began := time.Now()
			// Pusher does not acknowledge client events, so only their delivery counts.
			if err = s.Publish(channel, fmt.Sprint(c.mark(), "at-", began.UnixMilli())); err == nil && entry != "pusher/websocket" {
				r.succeeded(c, "a publish over "+entry, began)
			}
		}
	})
}

// restReads are the routes that return what an app has kept.
var restReads = []string{
	"/channels/" + storedChannel + "/messages?direction=forwards&limit=5",
	"/channels/" + memoryChannel + "/messages?direction=forwards&limit=5",
	"/channels/" + presenceChannel + "/presence/history?direction=forwards&limit=5",
	"/channels/" + presenceChannel + "/presence?limit=20",
	"/events?limit=10",
	"/occupied?limit=20",
}

func (r *accessRun) read(ctx context.Context, c *credential, how string, get func(*nodetest.App) (string, error)) {
	r.keepVisiting(ctx, c, func(a *nodetest.App) {
		began := time.Now()
		if text, err := get(a); err == nil {
			r.succeeded(c, how, began)
			r.received(c, how, text)
		}
	})
}

// startClients starts clients of every dialect, which run until ctx ends.
func (r *accessRun) startClients(ctx context.Context, app *changingApp) {
	r.publish(ctx, app.backend, "ably/rest", storedChannel)
	r.publish(ctx, app.backend, "ably/rest", memoryChannel)
	r.subscribe(ctx, app.client, "ably/websocket", false)
	r.subscribe(ctx, app.client, "ably/comet", false)
	r.subscribe(ctx, app.client, "ably/sse", true)
	r.publish(ctx, app.client, "ably/websocket", storedChannel)
	for _, path := range restReads {
		r.read(ctx, app.client, "GET "+path, func(a *nodetest.App) (string, error) {
			return a.Call("GET", a.URL(path+"&"+a.AblyQuery(nodetest.Ann)), "")
		})
	}
	r.subscribe(ctx, app.pusher, "pusher/websocket", false)
	r.publish(ctx, app.pusher, "pusher/websocket", storedChannel)
	r.subscribe(ctx, app.centrifugo, "centrifugo/websocket", false)
	r.publish(ctx, app.centrifugo, "centrifugo/websocket", storedChannel)
	r.read(ctx, app.centrifugo, "Centrifugo's history", func(a *nodetest.App) (string, error) {
		return a.CentrifugoAPI("history", `{"channel":"`+storedChannel+`","limit":5}`)
	})
}
