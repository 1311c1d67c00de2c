package wholenode

import (
	"fmt"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestRoutineRevocationsLeaveRoomForALeak(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 1, Configure: withApps(t, fileWithKey(leakedKey))}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		for i := range 1000 {
			a.revoke("secret", fmt.Sprint("the secret of device ", i))
		}
		a.Change("POST", "/keys", `{"id":"device"}`)
		a.Expect(a.Change("POST", "/keys/device/revoke", ""), `"revoked"`, "which is the maximum")

		a.Change("POST", "/keys/web/revoke", "")
		a.wantRefused(leakedKey)
	})
}
