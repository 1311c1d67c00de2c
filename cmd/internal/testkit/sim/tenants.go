package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/node/config"
)

const (
	tenantHookIP   = "10.2.0.2"
	tenantClientIP = "10.6.0.1"
	// The log keeps so few events that each flood overruns it, but every other app's backlog fits in an equal share.
	tenantRetention, tenantRetentionMax = 200, 1200
	// tenantFaultSpan is how long faults are injected.
	tenantFaultSpan = 25 * time.Second
)

// tenantLoad describes the apps of one kind.
type tenantLoad struct {
	name         string
	apps         int
	rounds, each int  // a client attaches to each new channels per round, and leaves the previous ones
	rule, down   bool // the app has a webhook; that fails until the floods are over
}

var tenantLoads = []tenantLoad{
	{name: "flood", apps: 1, rounds: 10, each: 70, rule: true, down: true},
	{name: "flood-unruled", apps: 1, rounds: 10, each: 50},
	{name: "failing", apps: 5, rounds: 5, each: 3, rule: true, down: true},
	{name: "healthy", apps: 2, rounds: 8, each: 2, rule: true},
	{name: "idle", apps: 12, rule: true},
}

func (l tenantLoad) app(i int) string { return fmt.Sprint(l.name, "-", i) }

// TenantOptions returns the options for the scenario Tenants.
func TenantOptions() Options {
	return Options{Clients: 1, NoHooks: true, VacateDelay: time.Second, Configure: func(cfg *config.Config) {
		cfg.StateEvents.Retention, cfg.StateEvents.RetentionMax = tenantRetention, tenantRetentionMax
		for _, load := range tenantLoads {
			for i := range load.apps {
				id := load.app(i)
				app := config.App{ID: id, Keys: []config.Key{{Key: id + ".root:secret", Capability: map[string][]string{"*": {"*"}}}}}
				if load.rule {
					target := config.Target{URL: "http://" + tenantHookIP + ":80/" + id, Format: "innkeeper", Timeout: new(config.DefaultTargetTimeout)}
					app.Rules = []config.Rule{{ID: "hook", Source: "channel.state", Target: target}}
				}
				cfg.Apps = append(cfg.Apps, app)
			}
		}
	}}
}

// tenant is one app with its client and its webhook.
type tenant struct {
	sim    *Sim
	load   tenantLoad
	client *client.Client
	down   atomic.Bool

	mu       sync.Mutex
	observed Tenant
}

// ServeHTTP is the app's webhook.
func (t *tenant) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var batch struct{ Events []Event }
	if err := json.NewDecoder(r.Body).Decode(&batch); err != nil || t.down.Load() {
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observed.Accepted = append(t.observed.Accepted, batch.Events...)
}

func (s *Sim) newTenant(load tenantLoad, app string, purpose uint64) *tenant {
	t := &tenant{sim: s, load: load, observed: Tenant{App: app, Floods: strings.HasPrefix(app, "flood")}}
	t.down.Store(load.down)
	rng := s.random(purpose)
	t.client = client.New(client.Options{
		Endpoint: client.Endpoint{HTTP: httpClient(s.Net.Host(tenantClientIP), false), Key: app + ".root:secret"}, On: client.Ignore{},
		Next:  func() string { return s.Addresses()[rng.IntN(s.Options.Nodes)] },
		Retry: func(bool) time.Duration { return retryMax / 3 },
	})
	s.wg.Go(func() { t.client.Run(s.ctx) })
	return t
}

// move leaves all channels, attaches to n new ones, and waits for the confirmations. It renews a connection that does not answer.
func (t *tenant) move(n int) {
	c, names := t.client, make([]string, n)
	c.Lock()
	c.Connect()
	for _, ch := range c.Channels() {
		c.Detach(ch.Name)
	}
	for i := range names {
		names[i] = fmt.Sprint("room-", len(t.observed.Attached)+i)
		c.Attach(names[i], 0)
	}
	c.Unlock()
	attached := func() bool {
		c.Lock()
		defer c.Unlock()
		return !slices.ContainsFunc(c.Channels(), func(ch *client.Channel) bool { return !ch.IsAttached() })
	}
	for attempt := 0; !await(15*time.Second, 200*time.Millisecond, attached); attempt++ {
		if attempt == 8 {
			t.sim.fail("the client of app %s cannot attach", t.observed.App)
			return
		}
		c.Lock()
		c.Drop(true)
		c.Unlock()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observed.Attached = append(t.observed.Attached, names...)
}

// check lists the app's occupied channels, and judges what its webhook has accepted so far.
func (t *tenant) check() []Violation {
	ctx, cancel := context.WithTimeout(t.sim.ctx, readWait)
	defer cancel()
	var listing struct{ Channels []Holding }
	_, err := t.client.Endpoint.Call(ctx, "GET", t.sim.Addresses()[0], "/occupied?limit=10000", &listing)
	if err != nil {
		return []Violation{{Promise: "run", What: fmt.Sprintf("app %s cannot list its channels: %v", t.observed.App, err)}}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observed.Occupied = map[string]bool{}
	for _, h := range listing.Channels {
		t.observed.Occupied[h.Channel] = true
	}
	return CheckTenant(&t.observed)
}

// Tenants runs many apps with failing webhooks on a small event log, which two of them flood while faults are injected. With upgrade
// set, the events of the failing apps are already waiting when the nodes are upgraded one by one. It needs TenantOptions, and for
// an upgrade also Options.Upgraded.
func (s *Sim) Tenants(upgrade bool) (*History, []Violation) {
	var tenants []*tenant
	mux := http.NewServeMux()
	for _, load := range tenantLoads {
		for i := range load.apps {
			t := s.newTenant(load, load.app(i), uint64(7000+len(tenants)))
			mux.Handle("/"+t.observed.App, t)
			tenants = append(tenants, t)
		}
	}
	listener, err := s.Net.Host(tenantHookIP).Listen(":80")
	if err != nil || !s.Ready() {
		s.fail("the scenario cannot begin: %v", err)
		return s.rec.History(), s.Failures()
	}
	backend := &http.Server{Handler: mux}
	s.wg.Go(func() { backend.Serve(listener) })
	defer backend.Close()
	all := func(f func(*tenant)) {
		var wg sync.WaitGroup
		for _, t := range tenants {
			wg.Go(func() { f(t) })
		}
		wg.Wait()
	}
	if upgrade {
		s.replaceNodes(true)
	}
	all(func(t *tenant) { t.move(1) })
	if upgrade {
		s.replaceNodes(false)
	}
	var faults sync.WaitGroup
	faults.Go(func() { s.Play(Random(s.random(7999), tenantFaultSpan, s.Options)) })
	all(func(t *tenant) {
		for range t.load.rounds {
			t.move(t.load.each)
			time.Sleep(tenantFaultSpan / time.Duration(t.load.rounds))
		}
	})
	faults.Wait()
	s.note("all nodes restart from their snapshots, and the webhooks recover")
	time.Sleep(15 * time.Second)
	s.killAndRestart(s.Nodes(), func() {})
	all(func(t *tenant) {
		t.down.Store(false)
		t.move(1)
	})
	var found []Violation
	await(drainWait+healWait, 3*time.Second, func() bool {
		found = nil
		for _, t := range tenants {
			if t.load.rule {
				found = append(found, t.check()...)
			}
		}
		return len(found) == 0
	})
	flood := tenants[0]
	flood.mu.Lock()
	defer flood.mu.Unlock()
	if !slices.ContainsFunc(flood.observed.Accepted, func(e Event) bool { return e.Type == Gap }) {
		s.violate("G12", "app %s produced more events than the log may hold, and received no gap marker", flood.observed.App)
	}
	return s.rec.History(), append(found, s.Failures()...)
}

// replaceNodes restarts the nodes one by one, as the previous release or as this one.
func (s *Sim) replaceNodes(older bool) {
	for _, n := range s.Nodes() {
		s.killAndRestart([]*Node{n}, func() { n.previous.Store(older) })
		if !s.Ready() {
			s.fail("the cluster is not ready after %s was replaced", n.name())
		}
	}
	time.Sleep(3 * time.Second) // the last node announces its level
}
