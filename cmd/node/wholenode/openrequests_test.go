package wholenode

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestRestartOfTheOnlyNodeDelaysOnlyChannelsWithOpenRequests(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		app := c.App().CreateWithAllDialects()
		hanging, occupied := make(chan time.Time, 100), make(chan time.Time, 100)
		app.Backend.HandleFunc("/hangs", func(_ http.ResponseWriter, request *http.Request) {
			var body struct{ Events []checker.Event }
			if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
				t.Error(err)
			}
			for _, e := range body.Events {
				switch {
				case e.Channel == "private:hangs":
					hanging <- time.Now()
					<-request.Context().Done()
					return
				case e.Channel == "private:other" && e.Type == "occupied":
					occupied <- time.Now()
				}
			}
		})
		app.Change("POST", "/rules", fmt.Sprintf(`{"id":"hangs","source":"channel.state","target":{"url":"http://%s/hangs"}}`, nodetest.BackendAddr))
		time.Sleep(nodetest.Spread)
		app.MustOpen("ably/websocket", nodetest.Ann, "private:hangs")
		began := <-hanging
		time.Sleep(20 * time.Second)

		app.Must(c.Nodes[0].Stop())
		c.Start()
		restarted := time.Now()
		app.MustOpen("ably/websocket", nodetest.Ann, "private:other")
		if waited := (<-occupied).Sub(restarted); waited > 2*time.Second {
			t.Errorf("the event of another channel has waited for %v", waited)
		}
		if waited := (<-hanging).Sub(began); waited < 59*time.Second {
			t.Errorf("the open request was repeated after %v, before its deadline", waited)
		}
	})
}
