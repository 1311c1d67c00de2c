package wholenode

import (
	"io"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cmd/internal/testkit/customer"
	"innkeeper/cmd/internal/testkit/nodetest"
)

const growthHook = "http://" + nodetest.BackendAddr + "/hook"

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
		for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(growsWithTheCluster)), maps.Keys(growsWithActivity)) {
			if _, ran := measured[name]; !ran {
				t.Errorf("%s has an allowance, but is not a step", name)
			}
		}
	})
}
