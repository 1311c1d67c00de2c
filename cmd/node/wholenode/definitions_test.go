package wholenode

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// demoFile returns the apps of a file as JSON. keys and settings of the app demo are empty, or start with a comma.
func demoFile(keys, settings string) string {
	return `[{"id":"demo","keys":[{"key":"` + nodetest.DemoKey + `"}` + keys + `]` + settings + `}]`
}

// withApps returns a change that puts apps, given as JSON, into a node's file.
func withApps(t *testing.T, file string) func(*config.Config) {
	var records []any
	err := json.Unmarshal([]byte(file), &records)
	list, _, problems := config.ReadApps(records)
	if err != nil || len(problems) > 0 {
		t.Fatalf("%s: %v %v", file, err, problems)
	}
	return func(cfg *config.Config) { cfg.Apps = list }
}

func (a tenant) apply(file string) (string, error) {
	return a.Admin("PUT", "/v1/configuration", `{"apps":`+file+`}`)
}

// refusesFile expects the same refusal from config apply and from a reload. The node's file keeps the refused apps.
func (a tenant) refusesFile(file string, parts ...string) {
	a.T.Helper()
	_, err := a.apply(file)
	a.Refused(err, parts...)
	a.Refused(a.Nodes[0].Reload(withApps(a.T, file)), parts...)
}

func (a tenant) publishWith(key, channel string) error {
	_, err := a.Call("POST", a.URL("/channels/"+channel+"/messages?key="+key), `{"data":"text-of-`+channel+`"}`)
	return err
}

// restart restarts the first node.
func restart(c *nodetest.Cluster) {
	if err := c.Nodes[0].Stop(); err != nil {
		c.T.Fatal(err)
	}
	c.Start()
}

func TestKeyThatLeavesTheFileDoesNotReturn(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		key := a.CreateKey(`{"*":["*"]}`)
		a.Expect(a.must(a.apply(demoFile(`,{"key":"`+key+`","capability":{"*":["subscribe"]}}`, ""))), "the file takes over key")
		a.Refused(a.publishWith(key, "room"), "40160")
		a.Expect(a.must(tenant{a.On(1)}.apply(demoFile("", ""))), `"remove"`)
		for i := range c.Nodes {
			a.Refused(tenant{a.On(i)}.publishWith(key, "room"), "status 401")
		}
	})
}

func TestFileWithoutTheKeyThatSignsRules(t *testing.T) {
	signing := demoFile(`,{"key":"demo.sign:secret"}`, "")
	nodetest.Run(t, nodetest.Options{Configure: withApps(t, signing)}, func(c *nodetest.Cluster) {
		var requests atomic.Int64
		c.Backend.HandleFunc("/", func(http.ResponseWriter, *http.Request) { requests.Add(1) })
		a := tenant{c.Demo()}
		const signed = `"target":{"url":"http://` + nodetest.BackendAddr + `","format":"ably","signing_key":"sign"}}`
		a.Change("POST", "/rules", `{"id":"moderation","source":"channel.before_publish","channels":"^strict",`+signed)
		a.Change("POST", "/rules", `{"id":"lenient","source":"channel.before_publish","before_publish":{"on_failure":"publish"},`+signed)
		for _, source := range []string{"presence", "occupancy", "lifecycle"} {
			a.Change("POST", "/rules", `{"id":"`+source+`","source":"channel.`+source+`",`+signed)
		}
		a.Change("POST", "/rules", `{"id":"copy","source":"channel.message",`+signed)
		a.refusesFile(demoFile("", ""), "rule moderation of app demo", "innkeeper rules update demo copy")

		restart(c)
		a.AwaitStatus("rule moderation of app demo is failing", true)
		a.Refused(a.publishWith(a.Key, "strict"), "could not be checked")
		a.Must(a.publishWith(a.Key, "open"))
		a.must(a.apply(demoFile(`,{"key":"demo.unrelated:secret"}`, "")))
		time.Sleep(nodetest.Spread)
		if n := requests.Load(); n > 0 {
			a.Fatalf("%d unsigned requests were sent", n)
		}
		a.must(a.apply(signing))
		a.awaitAdmin("/v1/apps/demo/rules/copy/attempts", `"accepted": true`, true)
		a.awaitAdmin("/v1/apps/demo/rules/copy/attempts", "text-of-open", true)
		a.AwaitStatus("rule_failing", false)
	})
}

func TestFileWithTheDialectOfAnotherApp(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a, customer := tenant{c.Demo()}, c.App().CreateWithAllDialects()
		for _, section := range []string{`,"pusher":` + customer.PusherSettings(""), `,"centrifugo":{"path_prefix":"/` + customer.ID + `"}`} {
			a.refusesFile(demoFile("", section), "of app demo", customer.ID)
			restart(c)
			a.Expect(a.AwaitStatus("app_conflict", true), "of app demo", "of app "+customer.ID)
			time.Sleep(nodetest.Spread)
			a.Must(c.Nodes[0].Reload(withApps(t, demoFile("", ""))))
			a.AwaitStatus("app_conflict", false)
			time.Sleep(nodetest.Spread)
		}
	})
}

func TestFileWithANewAccountAndANewSecret(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		time.Sleep(nodetest.Spread) // the leader records the app
		a.refusesFile(`[{"id":"demo","account":"acme","keys":[{"key":"demo.root:new"}]}]`, "keep one of its keys")
		a.AwaitStatus("reload_failed", true)
		a.awaitAdmin("/metrics", `kind="reload_failed"`, true)
		a.Must(a.publishWith(a.Key, "room"))

		c.Nodes[0].Config.Channels.PerConnection++
		a.Must(c.Nodes[0].Reload(withApps(t, demoFile("", `,"account":"acme"`))))
		a.Expect(a.AwaitStatus("reload_failed", false), "restart_pending", "channels.per_connection")
	})
}

func TestShorterRetentionCanBeReverted(t *testing.T) {
	const delay = 2 * time.Minute
	persist := func(age string) string { return demoFile("", `,"namespaces":[{"id":"private","persist":"`+age+`"}]`) }
	configure := func(cfg *config.Config) {
		withApps(t, persist("72h"))(cfg)
		cfg.Channels.EraseDelay, cfg.Channels.Retention = delay, time.Minute
	}
	nodetest.Run(t, nodetest.Options{Configure: configure}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		a.must(a.rest("POST", shopHistory, `{"data":"`+former+`"}`))
		time.Sleep(90 * time.Second)
		a.Expect(a.must(a.apply(persist("1m"))), "stored messages of namespace private", "erased after 2m0s")
		a.Expect(a.AwaitStatus("erasure_pending", true), "namespace private of app demo")
		restart(c)
		a.Must(a.publishWith(a.Key, "private:room"))
		time.Sleep(30 * time.Second)
		a.must(a.apply(persist("72h")))
		a.awaitREST(shopHistory, former, true)
		a.AwaitStatus("erasure_pending", false)

		a.must(a.apply(persist("1m")))
		time.Sleep(delay + 30*time.Second)
		a.AwaitStatus("erasure_pending", false)
		a.must(a.apply(persist("72h")))
		time.Sleep(nodetest.Spread)
		a.awaitREST(shopHistory, former, false)
	})
}

func TestRetentionThatReturnsLowerCanBeReverted(t *testing.T) {
	const delay = time.Minute
	configure := func(cfg *config.Config) { cfg.Channels.EraseDelay, cfg.Channels.Retention = delay, time.Minute }
	nodetest.Run(t, nodetest.Options{Configure: configure}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		a.Change("POST", "/namespaces", `{"id":"private","persist":"72h"}`)
		a.must(a.rest("POST", shopHistory, `{"data":"`+former+`"}`))
		a.Change("DELETE", "/namespaces/private", "")
		time.Sleep(2 * delay)
		restart(c)

		const lower = `{"id":"private","persist":"1m"}`
		printed := a.must(a.Admin("POST", "/v1/configuration/changes", `{"apps":`+demoFile("", `,"namespaces":[`+lower+`]`)+`}`))
		created := a.Change("POST", "/namespaces", lower)
		a.Must(a.publishWith(a.Key, "private:room"))
		time.Sleep(delay / 2)
		status := a.must(a.get("/cluster?health=true"))
		a.Change("PATCH", "/namespaces/private", `{"persist":"72h"}`)
		a.awaitREST(shopHistory, former, true)
		a.Expect(printed, "stored messages of namespace private")
		a.Expect(created, "erased after")
		a.Expect(status, "erasure_pending")
	})
}

// The node that answers has never seen the namespaces, and has the messages of only some of them.
func TestLossIsStatedByANodeWithoutTheMessages(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 4}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		used := strings.Fields("a b c d e f g h i j")
		a.Must(c.Nodes[0].Stop())
		a = tenant{a.On(1)}
		for _, id := range used {
			a.Change("POST", "/namespaces", `{"id":"`+id+`","persist":"72h"}`)
			a.Eventually("a publish", func() error { return a.publishWith(a.Key, id+":room") })
			a.Change("DELETE", "/namespaces/"+id, "")
		}
		c.Start()
		time.Sleep(nodetest.Spread)
		a = tenant{a.On(0)}
		for _, id := range append(used, "unused") {
			lower := `{"id":"` + id + `","persist":"1m"}`
			printed := a.must(a.Admin("POST", "/v1/configuration/changes", `{"apps":`+demoFile("", `,"namespaces":[`+lower+`]`)+`}`))
			for _, response := range []string{printed, a.Change("POST", "/namespaces", lower)} {
				if strings.Contains(response, "erased after") != (id != "unused") {
					t.Errorf("namespace %s: %s", id, response)
				}
			}
		}
	})
}

func TestSandboxAppsAreValidated(t *testing.T) {
	options := nodetest.Options{Configure: func(cfg *config.Config) { cfg.Auth.AppsAPI = true }}
	nodetest.Run(t, options, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		create := func(settings string) (string, error) {
			return a.Call("POST", a.URL("/apps"), `{"keys":[{}],"namespaces":[{"id":"chat",`+settings+`}]}`)
		}
		for settings, reason := range map[string]string{
			`"config":{"id":"chat","persist":"1s"}`: "out of range",
			`"presenceMembers":-1`:                  "presenceMembers is -1",
		} {
			_, err := create(settings)
			a.Refused(err, "status 400", reason)
		}
		a.must(create(`"persisted":true`))
	})
}
