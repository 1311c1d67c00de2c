package wholenode

import (
	"maps"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node/config"
)

// measureWithHistory measures every operation of a new customer, and the statistics of an app that was active once, beside busy neighbors.
func measureWithHistory(t *testing.T, history aged.Options) (measured costs) {
	configure := func(cfg *config.Config) { cfg.Limits.AddressRequests, cfg.Limits.AddressConnections = 0, 0 }
	nodetest.Run(t, nodetest.Options{Serial: true, Configure: configure}, func(c *nodetest.Cluster) {
		once := time.Since(time.Unix(0, 0)) - 10*time.Hour
		history.Customers = append(aged.Busy("old%d", 20), aged.Customer{App: "demo", Account: "default", Every: once.Truncate(time.Hour)})
		c.Age(history)
		measured = newPopulation(c).measureOperations()
		quiet := keepingAlive(c.Demo())
		defer quiet.HTTP.CloseIdleConnections()
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		for range growthRounds {
			for _, path := range []string{"/stats?unit=minute", "/stats?unit=hour", "/stats?direction=forwards"} {
				measured.measure("client GET "+path, func() {
					answer, err := quiet.Call("GET", quiet.URL(path+"&key="+quiet.Key), "")
					quiet.Must(err)
					quiet.Expect(answer, "1999-12-31:14")
				})
			}
		}
	})
	return measured
}

// TestOtherCustomersCostNothingWithAge compares a cluster that is a year old with one that has a fraction of its intervals. Months have no
// index above them, so both clusters have a full window of those.
func TestOtherCustomersCostNothingWithAge(t *testing.T) {
	process.SkipSlow(t, "generates the usage of a year")
	needsExactAllocations(t)
	const day, youngDays = 24 * time.Hour, 180
	young := measureWithHistory(t, aged.Options{Age: youngDays * day, Minutes: day, Hours: 10 * day})
	old := measureWithHistory(t, aged.Options{})
	for _, name := range slices.Sorted(maps.Keys(young)) {
		if _, exempt := growsWithTheCluster[name]; !exempt {
			compareCosts(t, "the history of other customers", name, young[name], old[name], 1)
		}
	}
}
