package wholenode

import (
	"net/http"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestRuleURLsHideCredentials(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		received := make(chan string, 10)
		c.Backend.HandleFunc("/hook", func(_ http.ResponseWriter, r *http.Request) {
			_, password, _ := r.BasicAuth()
			received <- password + " " + r.URL.RawQuery
		})
		app := c.App().CreateWithAllDialects()
		rules := "/v1/apps/" + app.ID + "/rules"
		const secret, shown = "http://ann:hunter2@" + nodetest.BackendAddr + "/hook?token=hunter3", "http://ann:xxxxx@" + nodetest.BackendAddr + "/hook?token=xxxxx"

		created := app.Change("POST", "/rules", `{"id":"state","source":"channel.state","target":{"url":"`+secret+`"}}`)
		app.Change("PATCH", "/dialects/pusher", `{"webhooks":[{"url":"`+strings.Replace(secret, "/hook", "/pusher", 1)+`","events":["member_added"]}]}`)
		updated := app.Change("PATCH", "/rules/state", created) // a response can be sent back
		all, err := app.Admin("GET", rules+"?dialects=true", "")
		app.Must(err)
		for _, response := range []string{created, updated, all} {
			if app.Expect(response, shown); strings.Contains(response, "hunter") {
				app.Fatalf("a credential is shown: %s", response)
			}
		}
		app.MustOpen("ably/websocket", nodetest.Ann, "private:orders")
		if got := <-received; got != "hunter2 token=hunter3" {
			app.Fatalf("the webhook received the credentials %q", got)
		}

		_, err = app.Admin("PATCH", rules+"/state", `{"target":{"url":"`+strings.Replace(shown, "/hook", "/other", 1)+`"}}`)
		app.Refused(err, "write the complete URL")
		_, err = app.Admin("POST", rules, `{"source":"channel.state","target":{"url":"`+shown+`"}}`)
		app.Refused(err, "write the complete URL")

		app.Expect(all, `"dialect"`, `"channel.members"`)
		id := all[strings.Index(all, `"pusher-`)+1:]
		id = id[:strings.Index(id, `"`)]
		one, err := app.Admin("GET", rules+"/"+id, "")
		app.Must(err)
		app.Expect(one, `"healthy"`)
		_, err = app.Admin("DELETE", rules+"/"+id, "")
		app.Refused(err, "pusher.webhooks")
		if plain, _ := app.Admin("GET", rules, ""); strings.Contains(plain, id) {
			app.Fatalf("the list has rules of dialects without the parameter: %s", plain)
		}
	})
}
