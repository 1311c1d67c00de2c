package wholenode

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/admin"
)

func TestEveryNodeShowsTheHistoryOfAChannel(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := withRules(c, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"occupied"`) {
				w.WriteHeader(http.StatusBadRequest)
			}
		}), "state", "lifecycle")
		occupyRooms(a.App, "room", 1)
		for node := range 3 {
			a.Eventually("the node shows both deliveries", func() error {
				var h admin.ChannelHistory
				body := a.must(a.On(node).Admin("GET", "/channel?channel=room0&app="+a.ID, ""))
				a.Must(json.Unmarshal([]byte(body), &h))
				states := map[string]string{}
				for _, d := range h.Deliveries {
					states[d.Type] = string(d.State)
				}
				got := fmt.Sprintf("%d events, %d in the timeline, %v", len(h.Events), len(h.Timeline), states)
				if got != "2 events, 1 in the timeline, map[occupied:parked opened:delivered]" {
					return fmt.Errorf("node %d has %s", node, got)
				}
				return nil
			})
		}
	})
}
