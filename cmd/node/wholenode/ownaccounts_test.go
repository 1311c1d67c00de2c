package wholenode

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin"
)

// awaitFailingRule waits until the status and the metrics report an app's rule "state" either as the operator's problem or as a customer's.
func awaitFailingRule(app *nodetest.App, account string, own bool) {
	app.T.Helper()
	app.Eventually(fmt.Sprintf("the failing rule is the operator's problem: %v", own), func() error {
		var status struct{ Health admin.Health }
		app.Must(json.Unmarshal([]byte(app.AwaitStatus("rule_failing", true)), &status))
		metrics := mustAdmin(app, "GET", "/metrics?apps=active", "")
		for what, got := range map[string]bool{
			"the status":         slices.ContainsFunc(status.Health.Problems, func(p admin.Problem) bool { return p.Kind == "rule_failing" }),
			"the customers":      len(status.Health.Customers) == 0,
			"the alert's metric": strings.Contains(metrics, `innkeeper_health_problem{app="`+app.ID+`",kind="rule_failing"`),
			"the account metric": strings.Contains(metrics, `innkeeper_own_account{account="`+account+`"} 1`),
			"the list of rules":  !strings.Contains(mustAdmin(app, "GET", "/rules?unhealthy=true", ""), `"customer": true`),
		} {
			if got != own {
				return fmt.Errorf("%s says %v: %+v", what, got, status.Health)
			}
		}
		return nil
	})
}

func failCustomerBackend(c *nodetest.Cluster) {
	c.Backend.HandleFunc("/customer", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
}

func TestOwnAccountsDegradeTheStatus(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Configure: func(cfg *config.Config) { cfg.Apps[0].Account = "acme" }}, func(c *nodetest.Cluster) {
		failCustomerBackend(c)
		app := c.Demo()
		app.Change("POST", "/rules", `{"id":"state","source":"channel.state","target":{"url":"`+customerBackend+`"}}`)
		app.MustOpen("ably/websocket", nodetest.Ann, "private:state")
		awaitFailingRule(app, "acme", true)

		mustAdmin(app, "POST", "/v1/accounts/acme/apps", `{"id":"staging"}`)
		awaitFailingRule(app, "acme", true)
		app.Expect(mustAdmin(app, "GET", "/metrics?apps=active", ""), `innkeeper_app_info{account="acme",app="staging"} 1`)

		signUpWithRules(c, "shop")
		awaitFailingRule(app, "acme", false)

		app.Must(c.Nodes[0].Reload(func(cfg *config.Config) { cfg.Admin.OwnAccounts = []string{"acme", "default", "acme"} }))
		awaitFailingRule(app, "acme", true)
	})
}
