package sharedrules

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cmd/internal/testkit/customer"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

const (
	growthHook = "http://" + nodetest.BackendAddr + "/hook"
	growthMax  = 1.5
	// growthRounds is how often each operation is measured. The least counts, which omits periodic work, growing maps and empty pools.
	growthRounds = 4
)

// cost is what the whole process allocates for an operation, and how much fake time that takes.
type cost struct {
	allocations, bytes float64
	took               time.Duration
}

type costs map[string]cost

func (c costs) measure(name string, operation func()) {
	var before, after runtime.MemStats
	synctest.Wait()
	began := time.Now()
	runtime.ReadMemStats(&before)
	operation()
	synctest.Wait()
	runtime.ReadMemStats(&after)
	next := cost{float64(after.Mallocs - before.Mallocs), float64(after.TotalAlloc - before.TotalAlloc), time.Since(began)}
	if least, ok := c[name]; ok {
		next = cost{min(next.allocations, least.allocations), min(next.bytes, least.bytes), min(next.took, least.took)}
	}
	c[name] = next
}

// population is a node with many customers.
type population struct {
	*nodetest.Cluster
	operator  *nodetest.App
	customers []customer.Customer
}

func newPopulation(c *nodetest.Cluster) *population {
	c.Backend.HandleFunc("/hook", func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
	p := &population{Cluster: c, operator: keepingAlive(c.App())}
	p.operator.Must(customer.CreatePlan(p.call))
	return p
}

// keepingAlive makes an app reuse its HTTP connections, which would otherwise be most of what a request allocates.
func keepingAlive(a *nodetest.App) *nodetest.App {
	a.HTTP.Transport.(*http.Transport).DisableKeepAlives = false
	return a
}

func (p *population) call(to customer.Listener, method, path, body string) (string, error) {
	if to == customer.Admin {
		return p.operator.Admin(method, path, body)
	}
	return p.operator.Call(method, p.operator.URL(path), body)
}

// as returns the app of a customer, with an address of its own.
func (p *population) as(c customer.Customer) *nodetest.App {
	a := p.App()
	a.ID, a.Key, a.Secret = c.App, c.Key, c.Secret
	return a
}

// measure signs up customers until there are n, and measures every operation while all are connected, and again after they have left.
func (p *population) measure(n int) (connected, left costs) {
	for len(p.customers) < n {
		c, err := customer.Create(p.call, fmt.Sprintf("other%04d", len(p.customers)), growthHook)
		p.operator.Must(err)
		p.customers = append(p.customers, c)
	}
	var sessions []*nodetest.Session
	for _, c := range p.customers {
		sessions = append(sessions, p.as(c).MustOpen("pusher/websocket", nodetest.Ann, "private:room"))
	}
	connected = p.measureOperations()
	for _, s := range sessions {
		s.Close()
	}
	return connected, p.measureOperations()
}

func (p *population) measureOperations() costs {
	time.Sleep(150 * time.Second) // for channels to close, and for rules and quotas to become idle
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	c := costs{"goroutines": {allocations: float64(runtime.NumGoroutine())}}
	for range 2 {
		c.measure(idleMinute, func() { time.Sleep(time.Minute) })
	}
	for range growthRounds {
		newVisit(p, c).run()
	}
	return c
}

const idleMinute = "an idle minute"

// TestOtherCustomersCostNothing runs every route and client command for one customer, beside 50 and beside 1,000 others.
func TestOtherCustomersCostNothing(t *testing.T) {
	const few, many = 50, 1000
	configure := func(cfg *config.Config) {
		cfg.Limits.AddressRequests, cfg.Limits.AddressConnections = 0, 0
		cfg.Channels.Retention = time.Minute
	}
	nodetest.Run(t, nodetest.Options{Serial: true, Configure: configure}, func(c *nodetest.Cluster) {
		p := newPopulation(c)
		fewConnected, fewLeft := p.measure(few)
		manyConnected, manyLeft := p.measure(many)
		for _, name := range slices.Sorted(maps.Keys(fewLeft)) {
			if _, exempt := growsWithTheCluster[name]; exempt {
				continue
			}
			compareCosts(t, name+", after the others have left", fewLeft[name], manyLeft[name], 1)
			// Periodic work is linear in the connected customers, and so is whatever waits long enough to include it.
			allowed := 1.0
			if _, linear := growsWithActivity[name]; linear || max(fewConnected[name].took, manyConnected[name].took) >= 100*time.Millisecond {
				allowed = many / few
			}
			compareCosts(t, name+", while the others are connected", fewConnected[name], manyConnected[name], allowed)
		}
	})
}

func compareCosts(t *testing.T, what string, few, many cost, allowed float64) {
	report := t.Logf
	if many.allocations > growthMax*allowed*few.allocations || many.bytes > growthMax*allowed*few.bytes {
		report, what = t.Errorf, "the cost grows with the number of customers: "+what
	}
	report("%s: %.0f → %.0f allocations, %.0f → %.0f bytes", what, few.allocations, many.allocations, few.bytes, many.bytes)
}

func TestEveryRouteIsInTheGrowthTest(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		measured := costs{}
		v := newVisit(newPopulation(c), measured)
		v.run()
		for _, route := range append(clientRoutes(v.app), adminRoutes(t, "")...) {
			_, ran := measured[route.name]
			if _, skipped := changesTheCluster[route.name]; ran == skipped {
				t.Errorf("%s must be either a step in growthsteps_test.go, or in changesTheCluster", route.name)
			}
		}
		for name := range growsWithTheCluster {
			if _, ran := measured[name]; !ran {
				t.Errorf("%s is in growsWithTheCluster, but is not a step", name)
			}
		}
	})
}
