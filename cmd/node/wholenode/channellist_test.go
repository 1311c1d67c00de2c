package wholenode

import (
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestAdminListsOccupiedChannels(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		app := c.App().Create()
		list := func(query string) (string, error) { return app.Admin("GET", "/channels?app="+app.ID+query, "") }
		_, err := list("")
		app.Must(err)
		app.MustOpen("ably/websocket", nodetest.Ann, "watched")
		app.Must(app.MustOpen("ably/rest", nodetest.Ann).Publish("idle", "hello"))
		for value, names := range map[string][2]string{"true": {"watched", "idle"}, "false": {"idle", "watched"}} {
			page, err := list("&occupied=" + value)
			app.Must(err)
			if app.Expect(page, names[0], `"occupied": `+value); strings.Contains(page, names[1]) {
				app.Fatalf("occupied=%s lists %s: %s", value, names[1], page)
			}
		}
		_, err = list("&occupied=maybe")
		app.Refused(err, "true or false")
		_, err = list("-missing")
		app.Refused(err, "there is no app")
	})
}
