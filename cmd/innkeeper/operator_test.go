package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
)

func TestStatusNamesNodesAndSummarizesCustomers(t *testing.T) {
	example := admin.Problem{Account: "acme", Summary: "rule state of app shop is failing", Remedy: "check its target"}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(struct {
			cluster.Status
			Health admin.Health
		}{
			cluster.Status{Node: "n1", Boot: "b1", Leader: "n2", Term: 7, Members: []cluster.MemberStatus{{Node: "n1", Name: "fra-1"}, {Node: "n2", Name: "fra-2"}}},
			admin.Health{Status: admin.Healthy, Customers: []admin.CustomerProblems{{Summary: "25 rules are failing in 25 accounts", Examples: []admin.Problem{example}}}},
		})
	}))
	defer node.Close()
	code, out, _ := command("status", "--customers", "--admin", node.URL)
	for _, want := range []string{"status healthy customers 25 rules are failing", "account acme: rule state", "seen by fra-1 (n1, boot b1)", "leader fra-2 (n2, term 7)"} {
		if code != terminal.ExitOK || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("code %d, without %q:\n%s", code, want, out)
		}
	}
}

func TestVersionAsJSON(t *testing.T) {
	var b build
	if code, out, _ := command("version", "--json"); code != terminal.ExitOK || json.Unmarshal([]byte(out), &b) != nil || b.Version == "" || b.Go == "" {
		t.Errorf("code %d, %s", code, out)
	}
}

func TestListsHistoryAndRemedies(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t, "--node.name", "fra-1").ready(s)
	succeeds(t, "accounts", "create", "acme", "--admin", s.admin)
	for _, app := range []string{"shop-a", "shop-b", "blog"} {
		if code, _, errs := command("apps", "create", app, "--account", "acme", "--admin", s.admin); code != terminal.ExitOK {
			t.Fatal(errs)
		}
	}
	_, created, _ := command("keys", "create", "blog", "--json", "--admin", s.admin)
	var key struct{ Key string }
	if err := json.Unmarshal([]byte(created), &key); err != nil {
		t.Fatal(created)
	}
	operator, client := " --admin "+s.admin, " --key "+key.Key+" --url "+s.client
	subscriber := begin(t, nil, nil, strings.Fields("subscribe chat:* --count 1"+client)...)
	until(t, "the channel is occupied", func() bool {
		_, out, _ := command(strings.Fields("channels --occupied" + client)...)
		return strings.Contains(out, "chat:*")
	})
	for _, c := range []struct {
		line       string
		code       int
		has, lacks string
	}{
		{"apps list --search shop --limit 1" + operator, terminal.ExitOK, "add --after shop-a", "shop-b"},
		{"apps list --search shop --after shop-a" + operator, terminal.ExitOK, "shop-b", "shop-a"},
		{"apps list --limit 1001" + operator, terminal.ExitUsage, "from 1 to 1000", "shop"},
		{"limits update account/acme channels.hard=100" + operator, terminal.ExitOK, "account/acme", "warning"},
		{"limits list --scope app" + operator, terminal.ExitOK, "SCOPE", "acme"},
		{"limits list --level high" + operator, terminal.ExitRefused, "approaching, exceeded, raised", "acme"},
		{"audit --contains blog" + operator, terminal.ExitOK, "fra-1", "shop"},
		{"audit --important" + operator, terminal.ExitOK, "CHANGE", "POST"},
		{"stats --account nobody" + operator, terminal.ExitOK, "in account nobody", "showing"},
		{"publish news first" + client, terminal.ExitOK, "", "warning"},
		{`publish news {"n":2}` + client, terminal.ExitOK, "", "warning"},
		{"publish news third" + client, terminal.ExitOK, "", "warning"},
		{"history news --limit 2 --raw" + client, terminal.ExitOK, "{\"n\":2}\nthird\n", "first"},
		{"history news --json" + client, terminal.ExitOK, `"data":{"n":2}`, "encoding"},
		{"channels --occupied" + client, terminal.ExitOK, "chat:*", "news"},
		{"channels --occupied --app blog" + operator, terminal.ExitOK, "chat:*", "news"},
		{"status --admin " + s.client, terminal.ExitRefused, "is the client address", "no route"},
		{"apps list --admin " + s.client, terminal.ExitRefused, "is the client address", "no route"},
		{"history news --key " + key.Key + " --url " + s.admin, terminal.ExitRefused, "is the admin address", "not found"},
		{"publish chat:* done" + client, terminal.ExitOK, "", "error"},
	} {
		code, out, errs := command(strings.Fields(c.line)...)
		if said := out + errs; code != c.code || !strings.Contains(said, c.has) || strings.Contains(said, c.lacks) {
			t.Errorf("%s: code %d, %s", c.line, code, said)
		}
	}
	if code := subscriber.exit(); code != terminal.ExitOK || !strings.Contains(subscriber.err.String(), "wildcards are not supported") {
		t.Errorf("subscribe: code %d, %s", code, subscriber.err.String())
	}
}
