package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/billing/usage"
	"innkeeper/transport/limits/resources"
)

// TestControlCommands changes everything there is to change on a running node.
func TestControlCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	for _, c := range []struct {
		args []string
		code int
		says []string // parts of the output, or of what is wrong
	}{
		{[]string{"apps", "create", "shop", "--name", "Shop"}, terminal.ExitOK, []string{"APP", "shop", "default", "enabled", "api"}},
		{[]string{"apps", "create", "shop"}, terminal.ExitRefused, []string{`"shop" already exists; update it`}},
		{[]string{"apps", "list"}, terminal.ExitOK, []string{"shop", "configuration"}},
		{[]string{"apps", "update", "shop", "--status", "asleep"}, terminal.ExitRefused, []string{"enabled or disabled"}},
		{[]string{"apps", "update", "shop", "--status", "disabled"}, terminal.ExitOK, []string{"disabled"}},
		{[]string{"apps", "get", "none"}, terminal.ExitRefused, []string{`no app "none"`}},
		{[]string{"keys", "create", "shop", "--id", "web", "--capability", `{"chat:*":["subscribe"]}`, "--revocable"}, terminal.ExitOK, []string{"shop.web:", "true", `{"chat:*":["subscribe"]}`}},
		{[]string{"keys", "create", "shop", "--capability", "all"}, terminal.ExitUsage, []string{"is not JSON"}},
		{[]string{"keys", "create", "shop", "--capability", `{"[chat]*":["subscribe"]}`}, terminal.ExitRefused, []string{"capability[[chat]*]", "name the rooms directly"}},
		{[]string{"keys", "update", "shop", "web", "--no-revocable"}, terminal.ExitOK, []string{"false"}},
		{[]string{"keys", "list", "shop"}, terminal.ExitOK, []string{"web", "enabled"}},
		{[]string{"keys", "get", "shop", "web"}, terminal.ExitOK, []string{"shop.web:"}},
		{[]string{"keys", "revoke", "shop", "web"}, terminal.ExitOK, []string{"revoked"}},
		{[]string{"keys", "delete", "shop", "web"}, terminal.ExitOK, []string{"key shop.web is deleted"}},
		{[]string{"namespaces", "create", "shop", "chat", "vacated_delay=2s", "presence_members=50"}, terminal.ExitOK, []string{"chat", "2s", "50", "subscribers"}},
		{[]string{"namespaces", "update", "shop", "chat", "vacated_delay="}, terminal.ExitOK, []string{"chat", "-", "50"}},
		{[]string{"namespaces", "update", "shop", "chat", "vacated_delay"}, terminal.ExitUsage, []string{"KEY=VALUE"}},
		{[]string{"namespaces", "list", "shop"}, terminal.ExitOK, []string{"chat"}},
		{[]string{"namespaces", "delete", "shop", "chat"}, terminal.ExitOK, []string{"chat is deleted"}},
		{[]string{"rules", "create", "shop", "hook", "source=channel.state", "target.url=http://127.0.0.1:9/x", "target.lanes=2"}, terminal.ExitOK, []string{"hook", "channel.state", "innkeeper", "http://127.0.0.1:9/x", "true"}},
		{[]string{"rules", "create", "shop", "glob", "source=channel.state", "target.url=http://127.0.0.1:9/x", "channels.glob=chat:*"}, terminal.ExitOK, []string{"^chat:"}},
		{[]string{"rules", "update", "shop", "glob", "channels=chat:*"}, terminal.ExitOK, []string{"warning: channels:", `write {glob: "chat:*"}`}},
		{[]string{"rules", "delete", "shop", "glob"}, terminal.ExitOK, nil},
		{[]string{"rules", "create", "shop", "bad", "source=channel.stat", "target.url=x"}, terminal.ExitRefused, []string{"source", "channel.stat", "target.url"}},
		{[]string{"rules", "create", "shop", "bad", "source=channel.state", "target.url=http://127.0.0.1:9/x", "target.lanes=0"}, terminal.ExitRefused, []string{"target.lanes", "from 1 to 256"}},
		{[]string{"rules", "update", "shop", "hook", "target.timeout=0s"}, terminal.ExitRefused, []string{"target.timeout", "more than 0s"}},
		{[]string{"rules", "update", "shop", "hook", "target.lanes=", "target.batch_size=7"}, terminal.ExitOK, []string{"hook"}},
		{[]string{"rules", "get", "shop", "hook", "--json"}, terminal.ExitOK, []string{`"lanes": 8`, `"batch_size": 7`}},
		{[]string{"rules", "update", "shop", "hook", "target.lanes=2"}, terminal.ExitOK, []string{"hook"}},
		{[]string{"rules", "update", "shop", "hook", "enabled=false"}, terminal.ExitOK, []string{"false"}},
		{[]string{"rules", "get", "shop", "hook"}, terminal.ExitOK, []string{"hook"}},
		{[]string{"rules", "list", "shop", "--json"}, terminal.ExitOK, []string{`"lanes": 2`}},
		{[]string{"rules", "delete", "shop", "hook"}, terminal.ExitOK, []string{"hook is deleted"}},
		{[]string{"limits", "update", "app/shop", "channels.hard=100", "channels.soft=80", "messageRate.hard=50"}, terminal.ExitOK, []string{"app/shop", "channels", "80", "100", "calm", "messageRate"}},
		{[]string{"limits", "update", "app/shop", "messageSize.hard=2048"}, terminal.ExitOK, []string{"messageSize  -    -     2048"}},
		{[]string{"limits", "update", "account/default", "connections.hard=5000"}, terminal.ExitOK, []string{"account/default", "5000"}},
		{[]string{"limits", "update", "app/shop", "channels.hard=lots"}, terminal.ExitRefused, []string{"channels.hard", "whole number"}},
		{[]string{"limits", "update", "shop", "channels.hard=1"}, terminal.ExitUsage, []string{"app/ID or account/ID"}},
		{[]string{"limits", "list"}, terminal.ExitOK, []string{"account/default", "app/shop"}},
		{[]string{"limits", "get", "app/shop"}, terminal.ExitOK, []string{"SCOPE", "messageRate"}},
		{[]string{"limits", "get", "account/default"}, terminal.ExitOK, []string{"4000  5000"}}, // the default soft threshold
		{[]string{"plans", "create", "2026", "monthlyBytes.hard=2GB", "channels.hard=7"}, terminal.ExitOK, []string{"monthlyBytes", "2147483648"}},
		{[]string{"plans", "create", "2026"}, terminal.ExitRefused, []string{"already exists"}},
		{[]string{"limits", "update", "app/shop", "plan=2026"}, terminal.ExitOK, []string{"FROM PLAN", "2147483648  calm   2026", "100         calm   -"}},
		{[]string{"plans", "update", "2026", "monthlyBytes.hard=3000000000"}, terminal.ExitOK, []string{"3000000000"}},
		{[]string{"limits", "get", "app/shop"}, terminal.ExitOK, []string{"3000000000"}},
		{[]string{"plans", "list"}, terminal.ExitOK, []string{"2026  1"}},
		{[]string{"usage"}, terminal.ExitOK, []string{"in progress", "PEAK CHANNELS", "(all apps)", "shop"}},
		{[]string{"usage", "--csv", "--app", "shop", "--start", "2020-02"}, terminal.ExitOK, []string{"\r\napp,default,shop,", ",2026,2020-02-01 00:00:00,"}},
		{[]string{"usage", "--final", "--explain", "--split", "--month", "2020-02", "--timezone", "Europe/Berlin"}, terminal.ExitRefused, []string{"is kept for only"}},
		{[]string{"usage", "--final", "--explain", "--split", "--month", "2020-02"}, terminal.ExitOK, []string{"(final)"}},
		{[]string{"usage", "--final", "--start", "2020-01", "--end", "2999-01"}, terminal.ExitRefused, []string{"cannot become final"}},
		{[]string{"accounts", "create", "zeta", "--name", "Zeta"}, terminal.ExitOK, []string{"Zeta", "active"}},
		{[]string{"accounts", "suspend", "zeta"}, terminal.ExitOK, []string{"suspended"}},
		{[]string{"accounts", "tokens", "create", "zeta", "--name", "page", "--duration", "1h"}, terminal.ExitOK, []string{"/account/#token=account.zeta."}},
		{[]string{"accounts", "tokens", "list", "zeta"}, terminal.ExitOK, []string{"page", "EXPIRES"}},
		{[]string{"accounts", "list"}, terminal.ExitOK, []string{"default", "zeta"}},
		{[]string{"accounts", "delete", "zeta"}, terminal.ExitOK, []string{"account zeta is deleted"}},
		{[]string{"usage", "--json", "--account", "nobody"}, terminal.ExitRefused, []string{"nobody"}},
		{[]string{"usage", "--month", "02/2020"}, terminal.ExitRefused, []string{"write it like 2026-01"}},
		{[]string{"usage", "--month", "2999-01"}, terminal.ExitRefused, []string{`"2999-01" is in the future`}},
		{[]string{"usage", "--start", "2999-01", "--end", "2999-02"}, terminal.ExitRefused, []string{"start", "is in the future"}},
		{[]string{"usage", "--xlsx"}, terminal.ExitOK, []string{"xl/worksheets/sheet1.xml"}},
		{[]string{"usage", "--xlsx", "--csv"}, terminal.ExitUsage, []string{"choose one"}},
		{[]string{"limits", "update", "app/shop", "connections=5"}, terminal.ExitUsage, []string{"write connections.hard=5"}},
		{[]string{"limits", "update", "app/shop", "connections.hard=0"}, terminal.ExitRefused, []string{"connections.hard", "must be at least 1", "disable the app"}},
		{[]string{"plans", "update", "2026", "channels.hard=0"}, terminal.ExitRefused, []string{"channels.hard", "must be at least 1"}},
		{[]string{"apps", "update", "shop", "--account", "a b"}, terminal.ExitRefused, []string{"not a valid account id"}},
		{[]string{"apps", "update", "demo", "--account", "acme"}, terminal.ExitRefused, []string{"change the file"}},
		{[]string{"apps", "update", "shop", "--account", "acme"}, terminal.ExitRefused, []string{`"acme" does not exist`, "innkeeper accounts create acme"}},
		{[]string{"accounts", "create", "acme"}, terminal.ExitOK, []string{"acme"}},
		{[]string{"apps", "update", "shop", "--account", "acme"}, terminal.ExitOK, []string{"Shop  acme"}},
		{[]string{"limits", "update", "account/acmee", "channels.hard=5"}, terminal.ExitRefused, []string{`"acmee" does not exist`}},
		{[]string{"namespaces", "create", "shop", "kept", "persist=1h"}, terminal.ExitOK, []string{"PERSIST", "1h"}},
		{[]string{"limits", "delete", "app/shop"}, terminal.ExitOK, []string{"limits of app/shop are deleted"}},
		{[]string{"plans", "delete", "2026"}, terminal.ExitOK, []string{"plan 2026 is deleted"}},
		{[]string{"apps", "delete", "shop"}, terminal.ExitOK, []string{"app shop is deleted"}},
	} {
		code, out, errs := command(append(c.args, "--admin", s.admin)...)
		if code != c.code {
			t.Errorf("%q: code %d, want %d: %s%s", c.args, code, c.code, out, errs)
		}
		for _, part := range c.says {
			if !strings.Contains(out+errs, part) {
				t.Errorf("%q: %q is missing in\n%s%s", c.args, part, out, errs)
			}
		}
	}
	code, out, errs := command("apps", "list", "--json", "--admin", s.admin)
	if code != terminal.ExitOK || !json.Valid([]byte(out)) {
		t.Errorf("as JSON: code %d, %s%s", code, out, errs)
	}
}

func TestMoveToAnExistingAccountHasNoWarning(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	for _, args := range []string{"accounts create buyer", "apps create shop", "apps update shop --account buyer"} {
		if code, out, errs := command(append(strings.Fields(args), "--admin", s.admin)...); code != terminal.ExitOK || strings.Contains(errs, "is new") {
			t.Fatalf("%s: code %d: %s%s", args, code, out, errs)
		}
	}
}

func TestCommandsCloseTheirConnections(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	for range resources.OperatorsMax + 1 {
		begin(t, nil, nil, "apps", "list", "--admin", s.admin).done()
	}
}

func TestMovedAppLeavesItsPastUsage(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	operate := func(args ...string) string { return begin(t, nil, nil, append(args, "--admin", s.admin)...).done() }
	operate("accounts", "create", "old")
	operate("apps", "create", "shop", "--account", "old")
	var made struct{ Key string }
	json.Unmarshal([]byte(operate("keys", "create", "shop", "--json")), &made)
	publish := func(data string) (code int, errs string) {
		code, _, errs = command("publish", "chat:a", data, "--url", s.client, "--key", made.Key)
		return code, errs
	}
	expect := func(want string) {
		t.Helper()
		if code, errs := publish("x"); code != terminal.ExitOK {
			t.Fatal(errs)
		}
		until(t, "the usage "+want, func() bool {
			var report usage.Report
			json.Unmarshal([]byte(operate("usage", "--json", "--start", "2020-01")), &report)
			var got []string
			for _, row := range report.Rows {
				if row.Messages.Published > 0 {
					got = append(got, fmt.Sprint(row.Account, "/", row.App, "=", row.Messages.Published))
				}
			}
			return strings.Join(got, " ") == want
		})
	}
	expect("old/=1 old/shop=1")
	operate("accounts", "create", "new")
	operate("limits", "update", "account/new", "messageSize.hard=1024")
	operate("apps", "update", "shop", "--account", "new")
	expect("new/=1 new/shop=2 old/=1")
	if _, errs := publish(strings.Repeat("x", 2000)); !strings.Contains(errs, "limit is 1024") {
		t.Errorf("the new account's limit does not apply: %s", errs)
	}
}
