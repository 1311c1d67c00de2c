package wholenode

import (
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestHookChecksEditsAndAnnotations(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), mutableNamespace)
		serial := c.questionOf(withKey, "hello")
		c.Backend.HandleFunc("/hook", respond(`{"action":"reject","reason":"not today"}`))
		c.Change("POST", "/rules", `{"id":"check","source":"channel.before_publish","target":{"url":"http://`+nodetest.BackendAddr+`/hook"}}`)
		time.Sleep(nodetest.Spread)
		for _, request := range []struct{ method, path, body string }{
			{"PATCH", "", `{"action":1,"data":"an update"}`},
			{"PATCH", "", `{"action":2}`},
			{"PATCH", "", `{"action":5,"data":"an append"}`},
			{"POST", "/annotations", `[{"type":"like:total.v1","action":0}]`},
		} {
			_, err := c.tryAs(withKey, request.method, "/"+serial+request.path, request.body)
			c.Refused(err, "not today")
		}
	})
}
