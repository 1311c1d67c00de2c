package sharedrules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// The node stops immediately after some publishes, at several phases of the meter's second and of its commit interval.
func TestGracefulStopKeepsAllUsage(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: nodes}, func(c *nodetest.Cluster) {
				a := billedApp{c.App()}
				a.signUp(`"name":"Acme"`, "shop")
				for phase := range 6 {
					time.Sleep(usageCommitted + time.Duration(phase)*1170*time.Millisecond)
					a.send("room", 7)
					a.Must(c.Nodes[0].Stop())
					c.Start()
				}
				time.Sleep(usageCommitted)
				report, err := a.Admin("GET", "/v1/usage?account=acme", "")
				a.Must(err)
				a.Expect(strings.Join(strings.Fields(report), ""), `"published":42,`)
			})
		})
	}
}
