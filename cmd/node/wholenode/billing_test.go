package wholenode

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/billing/usage"
)

// usageCommitted is long enough for usage to be sampled and committed.
const usageCommitted = 7 * time.Second

// billedApp is an app whose usage a test produces and reads.
type billedApp struct{ *nodetest.App }

func (a billedApp) control(method, path, body string) string {
	a.T.Helper()
	answer, err := a.Admin(method, "/v1"+path, body)
	a.Must(err)
	return answer
}

func (a billedApp) decode(text string, into any) {
	a.T.Helper()
	a.Must(json.Unmarshal([]byte(text), into))
}

// send publishes one message to each of n channels with a prefix.
func (a billedApp) send(prefix string, n int) {
	a.T.Helper()
	for i := range n {
		_, err := a.Call("POST", a.URL(fmt.Sprintf("/channels/%s%d/messages?key=%s", prefix, i, a.Key)), `{"data":"x"}`)
		a.Must(err)
	}
}

func (a billedApp) report(query string) (report usage.Report) {
	a.T.Helper()
	a.decode(a.control("GET", "/usage?"+query, ""), &report)
	return report
}

// expectMessages waits until the rows have some messages, which are written as ACCOUNT/APP=N.
func (a billedApp) expectMessages(query, want string) {
	a.T.Helper()
	a.Eventually("the usage is complete", func() error {
		var got []string
		for _, row := range a.report(query).Rows {
			got = append(got, fmt.Sprintf("%s/%s=%d", row.Account, row.App, row.Messages.Total))
		}
		if strings.Join(got, " ") != want {
			return fmt.Errorf("%s has %q, want %s", query, got, want)
		}
		return nil
	})
}

func (a billedApp) token(account string) (created struct{ ID, Token string }) {
	a.T.Helper()
	a.decode(a.control("POST", "/accounts/"+account+"/tokens", "{}"), &created)
	return created
}

func (a billedApp) asCustomer(token, path string) (string, error) {
	return a.Call("GET", a.URL("/account/"+path), "", "Authorization", "Bearer "+token)
}

// containsJSON reports whether got has all fields of want. Lists must have the same length.
func containsJSON(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for name, value := range want {
			if !containsJSON(fields[name], value) {
				return false
			}
		}
		return true
	case []any:
		items, _ := got.([]any)
		return slices.EqualFunc(items, want, containsJSON)
	}
	return got == want
}

// The test sends the requests of the page, and compares the responses with those that it shows.
func TestCustomerPageOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/backend/customers.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := regexp.MustCompile("(?ms)^## ([^\n]*)|^```http\n(\\w+) (\\S+)\n(.*?)```\n(?:\n```json\n(.*?)```)?").FindAllStringSubmatch(string(page), -1)
	nodetest.Run(t, nodetest.Options{Manual: true}, func(c *nodetest.Cluster) {
		february := time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)
		time.Sleep(time.Until(february) - 40*time.Second)
		c.Start()
		a, requests := billedApp{c.App()}, 0
		var secrets struct{ Key, Token string }
		for _, step := range steps {
			switch heading, method, path := step[1], step[2], step[3]; {
			case heading == "Show the customer its usage":
				a.Key = secrets.Key
				a.send("invoice:", 30)
				time.Sleep(usageCommitted)
			case heading == "Send the invoice":
				time.Sleep(time.Until(february) + 3*time.Second)
			case heading == "":
				var answer string
				if requests++; strings.HasPrefix(path, "/account/") {
					answer, err = a.asCustomer(secrets.Token, strings.TrimPrefix(path, "/account/"))
				} else {
					answer, err = a.Admin(method, path, step[4])
				}
				a.Must(err)
				_ = json.Unmarshal([]byte(answer), &secrets) // most responses have none
				var got, want any
				if step[5] != "" {
					a.decode(answer, &got)
					a.decode(step[5], &want)
				}
				if !containsJSON(got, want) {
					a.Fatalf("%s %s returns %s, and the page shows %s", method, path, answer, step[5])
				}
			}
		}
		if requests < 12 {
			t.Errorf("found only %d requests", requests)
		}
	})
}

func TestAccountOfAFileAppChangesDuringARestart(t *testing.T) {
	inAccount := func(account string) func(*config.Config) {
		return func(cfg *config.Config) {
			cfg.Apps = slices.Clone(cfg.Apps)
			cfg.Apps[0].Account = account
		}
	}
	nodetest.Run(t, nodetest.Options{Nodes: 3, Configure: inAccount("acme")}, func(c *nodetest.Cluster) {
		leader := c.Leader()
		a := billedApp{c.Demo().On((leader.Index + 1) % 3)}
		a.send("a", 30)
		time.Sleep(usageCommitted)
		leader.Kill()
		for _, n := range c.Nodes {
			if n == leader {
				inAccount("zeta")(&n.Config)
			} else {
				a.Must(n.Reload(inAccount("zeta")))
			}
		}
		c.Start()
		a.Eventually("the app has moved", func() error { _, err := a.Admin("GET", "/v1/accounts/zeta", ""); return err })
		time.Sleep(2 * usageCommitted)
		a.send("a", 5)
		a.expectMessages("", "acme/=30 zeta/=5 zeta/demo=35")
	})
}

func TestSuspensionAppliesToEveryEntry(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 1, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.App().CreateWithAllDialects().On(1)}
		billedApp{a.On(0)}.control("POST", "/accounts", `{"id":"acme"}`)
		a.Change("PATCH", "", `{"accountId":"acme"}`)
		var sessions []*nodetest.Session
		for _, e := range nodetest.Entries {
			sessions = append(sessions, a.MustOpen(e.Name, nodetest.Ann, "private:a"))
		}
		token := a.token("acme").Token
		a.control("PATCH", "/accounts/acme", `{"status":"suspended"}`)
		time.Sleep(nodetest.Spread)
		for i, e := range nodetest.Entries {
			if sessions[i].Usable() == nil {
				t.Errorf("%s is still usable", e.Name)
			}
		}
		limits, err := a.asCustomer(token, "limits")
		a.Must(err)
		a.Expect(limits, `"suspended"`)
		billedApp{c.Demo()}.send("unaffected", 1)

		a.control("PATCH", "/accounts/acme", `{"status":"active"}`)
		time.Sleep(nodetest.Spread)
		for _, e := range nodetest.Entries {
			a.Must(a.MustOpen(e.Name, nodetest.Ann, "private:a").Usable())
		}
	})
}

func TestNextAccountInheritsNothing(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		refused := func(method, path, body string, parts ...string) {
			t.Helper()
			_, err := a.Admin(method, "/v1"+path, body)
			a.Refused(err, parts...)
		}
		signUp := func() {
			a.control("POST", "/accounts", `{"id":"acme","plan":"free"}`)
			if answer := a.control("POST", "/accounts/acme/apps", `{"id":"`+a.ID+`"}`); strings.Contains(answer, "warning") {
				t.Errorf("creating an app in an existing account: %s", answer)
			}
			a.Key = a.CreateKey(`{"*":["*"]}`)
		}
		refused("POST", "/accounts", `{"id":"acme","plan":"free"}`, "400", "innkeeper plans create")
		refused("GET", "/accounts/acme", "", "404")
		refused("POST", "/apps", `{}`, "405", "/v1/accounts/{account}/apps")
		refused("POST", "/accounts/acmee/apps", `{}`, "404", "innkeeper accounts create acmee")
		refused("PATCH", "/accounts/acmee/limits", `{"channels":{"hard":1}}`, "404", "innkeeper accounts create acmee")
		a.control("POST", "/plans", `{"id":"free","monthlyMessages":{"hard":3}}`)
		signUp()
		refused("POST", "/accounts", `{"id":"acme"}`, "409", "already exists")
		token := a.token("acme").Token
		a.send("a", 3)
		a.AwaitStatus("monthlyMessages", true)

		refused("DELETE", "/accounts/acme", "", "409", "still has apps")
		refused("DELETE", "/accounts/default", "", "409")
		a.Change("DELETE", "", "")
		a.control("DELETE", "/accounts/acme", "")
		refused("GET", "/accounts/acme", "", "404")
		a.AwaitStatus("monthlyMessages", false)
		a.control("DELETE", "/plans/free", "")

		a.control("POST", "/plans", `{"id":"free","monthlyMessages":{"hard":3}}`)
		signUp()
		time.Sleep(nodetest.Spread)
		a.send("a", 1)
		a.expectMessages("account=acme", fmt.Sprintf("acme/=3 acme/%s=3 acme/=1 acme/%[1]s=1", a.ID))
		_, err := a.asCustomer(token, "usage")
		a.Refused(err, "401")
		own, err := a.asCustomer(a.token("acme").Token, "usage")
		var report usage.Report
		if a.Must(err); json.Unmarshal([]byte(own), &report) != nil || len(report.Rows) != 2 || report.Rows[0].Messages.Total != 1 {
			t.Errorf("the next customer sees %s", own)
		}
	})
}

func TestResponsesAreAcceptedAsRequests(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App().CreateWithAllDialects()}
		app := "/apps/" + a.ID
		a.control("POST", "/plans", `{"id":"free","connections":{"hard":5}}`)
		a.control("POST", "/accounts", `{"id":"acme","name":"Acme","plan":"free"}`)
		a.control("PATCH", app+"/limits", `{"plan":"free","channels":{"hard":7}}`)
		a.control("POST", app+"/keys", `{"id":"web","capability":{"a":["subscribe"]}}`)
		a.control("POST", app+"/namespaces", `{"id":"chat","vacated_delay":"2s"}`)
		a.control("POST", app+"/rules", `{"id":"state","source":"channel.state","target":{"url":"http://`+nodetest.BackendAddr+`/"}}`)
		volatile := regexp.MustCompile(`(?s),\s*"(modified|health)": (\d+|\{.*?\})`)
		for _, r := range []struct{ path, method, collection string }{
			{"/plans/free", "PATCH", "/plans"}, {"/accounts/acme", "PATCH", "/accounts"}, {app, "PATCH", "/accounts/default/apps"}, {"/apps/demo", "PATCH", ""},
			{app + "/keys/web", "PATCH", app + "/keys"}, {app + "/namespaces/chat", "PATCH", app + "/namespaces"}, {app + "/rules/state", "PATCH", app + "/rules"},
			{app + "/limits", "PATCH", ""}, {"/accounts/acme/limits", "PATCH", ""}, {app + "/dialects/pusher", "PUT", ""}, {app + "/dialects/centrifugo", "PUT", ""},
		} {
			before := a.control("GET", r.path, "")
			a.control(r.method, r.path, before)
			if after := a.control("GET", r.path, ""); volatile.ReplaceAllString(after, "") != volatile.ReplaceAllString(before, "") {
				t.Errorf("%s has changed from %s to %s", r.path, before, after)
			}
			if id := r.path[strings.LastIndexByte(r.path, '/')+1:]; r.collection != "" {
				a.Expect(a.control("POST", r.collection, strings.Replace(before, `"id": "`+id, `"id": "copy-`+id, 1)), "copy-"+id)
			}
		}
		for _, entry := range []string{"pusher/http_api", "centrifugo/http_api"} { // the hidden secrets were kept
			a.Must(a.MustOpen(entry, nodetest.Ann).Usable())
		}
	})
}

// The token's app has moved from the other account, which still has a second app.
func TestAccountTokenReadsNothingOfOtherAccounts(t *testing.T) {
	const adminToken = "the-admin-token-of-this-test-1234"
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a, other := billedApp{c.App().Create()}, billedApp{c.App()}
		other.ID = "hidden-app"
		other.Create()
		a.control("POST", "/plans", `{"id":"hidden-plan"}`)
		a.control("POST", "/accounts", `{"id":"hidden-account","name":"hidden-name","plan":"hidden-plan"}`)
		for _, app := range []billedApp{a, other} {
			app.Change("PATCH", "", `{"accountId":"hidden-account"}`)
			time.Sleep(nodetest.Spread)
			app.send("hidden-prefix:", 7)
		}
		time.Sleep(70 * time.Second) // the channels close
		a.control("POST", "/accounts", `{"id":"mine"}`)
		a.Change("PATCH", "", `{"accountId":"mine"}`)
		time.Sleep(nodetest.Spread)
		a.send("own:", 2)
		a.expectMessages("account=mine&split=account", "mine/=2 mine/"+a.ID+"=2")
		token := a.token("mine").Token
		a.Must(c.Nodes[0].Reload(func(cfg *config.Config) { cfg.Admin.Tokens, cfg.Admin.Anonymous = []string{adminToken}, "none" }))
		time.Sleep(nodetest.Spread)

		values := map[string]string{"{account}": "hidden-account", "{app}": other.ID}
		admin := "http://" + nodetest.NodeIP(0) + nodetest.AdminPort
		for _, route := range slices.Concat(
			describedRoutes(t, "client", "docs/reference/client-api.yaml", a.URL(""), values), describedRoutes(t, "admin", "docs/reference/admin-api.yaml", admin, values),
			describedRoutes(t, "control", "transport/control/openapi.json", admin+"/v1", values),
		) {
			time.Sleep(time.Second) // for the limits on failed sign-ins
			ask := func(query string) (int, []byte) {
				response, err := a.Do(route.method, route.url+query, "{}", "Authorization", "Bearer "+token)
				a.Must(err)
				defer response.Body.Close()
				body, _ := io.ReadAll(response.Body)
				return response.StatusCode, body
			}
			status, body := ask("?account=hidden-account&app=hidden-app&split=&unit=month")
			own := strings.HasPrefix(route.name, "client GET /account/")
			if own && status == http.StatusBadRequest { // it has refused the parameters that select another account
				query := ""
				if strings.HasSuffix(route.name, "/stats") {
					query = "?unit=month"
				}
				status, body = ask(query)
			}
			switch {
			case own && status != http.StatusOK, !own && status < http.StatusBadRequest && uncheckedRoutes[route.name] == "":
				t.Errorf("%s: status %d: %.200s", route.name, status, body)
			case status == http.StatusOK && strings.HasSuffix(route.name, "/"): // a static page
			case status == http.StatusOK && regexp.MustCompile(`hidden|": (7|9|14|16),?\n`).Match(body):
				t.Errorf("%s reveals another account: %s", route.name, body)
			}
		}
		own, err := a.asCustomer(token, "usage")
		a.Must(err)
		a.Expect(own, `"prefix": "own:"`)
		_, err = a.asCustomer(token+"x", "usage")
		a.Refused(err, "401")
	})
}

func TestMonthInTheCustomersTimeZone(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Manual: true}, func(c *nodetest.Cluster) {
		kathmandu := time.FixedZone("", (5*60+45)*60)
		a := billedApp{c.Demo()}
		for _, month := range []time.Month{time.February, time.March} { // one message before each boundary, and ten after it
			boundary := time.Date(2000, month, 1, 0, 0, 0, 0, kathmandu)
			time.Sleep(time.Until(boundary) - 20*time.Second)
			c.Start()
			a.send("before", 1)
			time.Sleep(time.Until(boundary) + time.Second)
			a.send("after", 10)
			time.Sleep(usageCommitted)
			c.Nodes[0].Kill()
		}
		time.Sleep(8 * 24 * time.Hour)
		c.Start()
		time.Sleep(usageCommitted)
		a.expectMessages("month=2000-02&timezone=Asia/Kathmandu", "default/=11 default/demo=11")
		a.expectMessages("start=2000-01-01&end=2000-01-31&timezone=%2B05:45", "default/=1 default/demo=1")
		a.expectMessages("month=1999-12", "")
		_, err := a.Admin("GET", "/v1/usage?start=2000-01-31T18:07Z", "")
		a.Refused(err, "multiple of 15 minutes")
	})
}

func TestUsageHasPages(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		for _, id := range []string{"a", "a-b", "b"} {
			a.control("POST", "/accounts", `{"id":"`+id+`"}`)
			a.control("POST", "/accounts/"+id+"/apps", `{"id":"of-`+id+`"}`)
		}
		a.control("POST", "/accounts", `{"id":"c"}`)
		time.Sleep(nodetest.Spread)
		a.expectMessages("limit=2", "a/=0 a/of-a=0 a-b/=0 a-b/of-a-b=0")
		a.expectMessages("limit=2&after="+a.report("limit=2").Next, "b/=0 b/of-b=0 c/=0")
		a.expectMessages("search=d", "default/=0 default/demo=0")
	})
}
