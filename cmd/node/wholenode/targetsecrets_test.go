package wholenode

import (
	"bufio"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// The path is a short lowercase word, so that nothing can hide it by its looks.
const secretPath, responseText = "/hooks/swordfish", "text-of-the-response"

func TestOnlyAdminsSeePathsAndResponsesOfTargets(t *testing.T) {
	tokenOf := func(role string) string { return "Bearer a-token-with-the-role-" + role }
	configure := func(cfg *config.Config) {
		for _, role := range []string{"viewer", "operator", "admin"} {
			cfg.Admin.Access = append(cfg.Admin.Access, config.AdminAccess{Name: role, Role: role, Token: strings.TrimPrefix(tokenOf(role), "Bearer ")})
		}
	}
	nodetest.Run(t, nodetest.Options{Configure: configure}, func(c *nodetest.Cluster) {
		c.Backend.HandleFunc(secretPath+"/{answer}", func(w http.ResponseWriter, r *http.Request) {
			if r.PathValue("answer") == "moved" {
				http.Redirect(w, r, r.URL.Path+"/", http.StatusFound)
				return
			}
			http.Error(w, responseText+" "+r.URL.Path, map[string]int{"missing": 404, "rejected": 400}[r.PathValue("answer")])
		})
		a, base, url := c.Demo(), "http://"+nodetest.NodeIP(0)+nodetest.AdminPort, "http://"+nodetest.BackendAddr+secretPath
		call := func(role, method, path, body string) (string, error) {
			return a.Call(method, base+path, body, "Authorization", tokenOf(role), "Content-Type", "application/json")
		}
		must := func(role, method, path, body string) string {
			response, err := call(role, method, path, body)
			a.Must(err)
			return response
		}
		const app = "/v1/apps/demo"
		routes := []string{"/rules", "/rules?unhealthy=true", "/cluster?health=true", "/channel?app=demo&channel=a", "/audit", "/metrics", app, app + "/dialects",
			app + "/dialects/pusher", app + "/dialects/centrifugo"}
		var debugging []string
		for _, rule := range [][3]string{
			{"missing", "channel.state", "missing"}, {"moved", "channel.state", "moved"}, {"events", "channel.state", "rejected"}, {"messages", "channel.message", "rejected"},
		} {
			must("admin", "POST", app+"/rules", fmt.Sprintf(`{"id":%q,"source":%q,"target":{"url":"%s/%s"}}`, rule[0], rule[1], url, rule[2]))
			debugging = append(debugging, app+"/rules/"+rule[0]+"/attempts", app+"/rules/"+rule[0]+"/parked", app+"/rules/"+rule[0]+"/parked?limit=5")
		}
		must("admin", "PUT", app+"/dialects/pusher", a.PusherSettings(`,"webhooks":[{"url":"`+url+`/missing","events":["channel_occupied"]}]`))
		must("admin", "PUT", app+"/dialects/centrifugo", a.CentrifugoSettings(`{"proxy":{"publish":{"endpoint":"`+url+`/missing"}}}`))
		_, err := call("admin", "POST", app+"/rules", `{"source":"channel.state","target":{"url":"ftp://files.example`+secretPath+`"}}`)
		a.Refused(err, secretPath) // the audit log records this refusal

		a.Must(a.MustOpen("ably/websocket", nodetest.Ann, "a").Publish("a", "hello"))
		for _, path := range []string{"/rules", app + "/rules/events/parked", app + "/rules/messages/parked", app + "/rules/missing/attempts"} {
			a.Eventually("the admin reads the response in "+path, func() error {
				response, err := call("admin", "GET", path, "")
				if err == nil && !strings.Contains(response, responseText) {
					err = fmt.Errorf("got %s", response)
				}
				return err
			})
		}
		a.Expect(must("admin", "GET", app+"/dialects/pusher", ""), secretPath)

		secret := regexp.MustCompile("swordfish|" + responseText)
		check := func(what, response string) {
			if secret.MatchString(response) {
				t.Errorf("%s shows a path or a response: %s", what, response)
			}
		}
		for role, paths := range map[string][]string{"viewer": routes, "operator": append(debugging, routes...)} {
			for _, path := range paths {
				check(role+" "+path, must(role, "GET", path, ""))
			}
		}
		check("a test event", must("operator", "POST", app+"/rules/missing/test", `{}`))
		a.Expect(must("viewer", "GET", "/rules", ""), "answered 404", "answered 302", "the admin role can read the details")

		for _, role := range []string{"admin", "viewer"} { // readers share a summary
			stream, err := a.Request("GET", base+"/live?app=demo", "", "Authorization", tokenOf(role))
			a.Must(err)
			lines := bufio.NewScanner(stream)
			lines.Buffer(nil, 1<<20)
			for lines.Scan() && !strings.Contains(lines.Text(), `"last_error"`) {
				check(role+" /live", lines.Text())
			}
			a.Expect(lines.Text(), "answered 404")
			check(role+" /live", lines.Text())
			stream.Close()
		}
	})
}
