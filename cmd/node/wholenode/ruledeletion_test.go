package wholenode

import (
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestDeletingARuleSaysWhatItAbandons(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for _, enabled := range []string{"true", "false"} {
			hook := &bodies{}
			a := withRules(c, hook, "state")
			a.Change("PATCH", "/rules/state", `{"channels":"^room"}`)
			a.MustOpen("ably/websocket", nodetest.Ann, "room1", "other")
			time.Sleep(5 * time.Second)
			hook.setDown(true)
			a.Change("PATCH", "/rules/state", `{"enabled":`+enabled+`}`)
			a.MustOpen("ably/websocket", nodetest.Ann, "room2", "room3", "another")
			time.Sleep(5 * time.Second)
			a.Expect(a.Change("DELETE", "/rules/state?report=true", ""), `"events": 2`, `"occupied": 3`)
		}
		c.App().Expect(c.Log(), "a rule was removed", "events=2 occupied=3")
	})
}
