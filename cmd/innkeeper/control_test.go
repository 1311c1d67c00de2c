package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/transport/meter/usage"

	"innkeeper/cmd/node/config"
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
		{[]string{"apps", "create", "shop", "--name", "Shop"}, exitOK, []string{"APP", "shop", "default", "enabled", "api"}},
		{[]string{"apps", "create", "shop"}, exitRefused, []string{`"shop" already exists; update it`}},
		{[]string{"apps", "list"}, exitOK, []string{"shop", "configuration"}},
		{[]string{"apps", "update", "shop", "--status", "asleep"}, exitRefused, []string{"enabled or disabled"}},
		{[]string{"apps", "update", "shop", "--status", "disabled"}, exitOK, []string{"disabled"}},
		{[]string{"apps", "get", "none"}, exitRefused, []string{`no app "none"`}},
		{[]string{"keys", "create", "shop", "--id", "web", "--capability", `{"chat:*":["subscribe"]}`, "--revocable"}, exitOK, []string{"shop.web:", "true", `{"chat:*":["subscribe"]}`}},
		{[]string{"keys", "create", "shop", "--capability", "all"}, exitUsage, []string{"is not JSON"}},
		{[]string{"keys", "create", "shop", "--capability", `{"[chat]*":["subscribe"]}`}, exitRefused, []string{"capability[[chat]*]", "name the rooms directly"}},
		{[]string{"keys", "update", "shop", "web", "--no-revocable"}, exitOK, []string{"false"}},
		{[]string{"keys", "list", "shop"}, exitOK, []string{"web", "enabled"}},
		{[]string{"keys", "get", "shop", "web"}, exitOK, []string{"shop.web:"}},
		{[]string{"keys", "revoke", "shop", "web"}, exitOK, []string{"revoked"}},
		{[]string{"keys", "delete", "shop", "web"}, exitOK, []string{"key shop.web is deleted"}},
		{[]string{"namespaces", "create", "shop", "chat", "vacated_delay=2s", "presence_members=50"}, exitOK, []string{"chat", "2s", "50", "subscribers"}},
		{[]string{"namespaces", "update", "shop", "chat", "vacated_delay="}, exitOK, []string{"chat", "-", "50"}},
		{[]string{"namespaces", "update", "shop", "chat", "vacated_delay"}, exitUsage, []string{"KEY=VALUE"}},
		{[]string{"namespaces", "list", "shop"}, exitOK, []string{"chat"}},
		{[]string{"namespaces", "delete", "shop", "chat"}, exitOK, []string{"chat is deleted"}},
		{[]string{"rules", "create", "shop", "hook", "source=channel.state", "target.url=http://127.0.0.1:9/x", "target.lanes=2"}, exitOK, []string{"hook", "channel.state", "innkeeper", "http://127.0.0.1:9/x", "true"}},
		{[]string{"rules", "create", "shop", "glob", "source=channel.state", "target.url=http://127.0.0.1:9/x", "channels.glob=chat:*"}, exitOK, []string{"^chat:"}},
		{[]string{"rules", "update", "shop", "glob", "channels=chat:*"}, exitOK, []string{"warning: channels:", `write {glob: "chat:*"}`}},
		{[]string{"rules", "delete", "shop", "glob"}, exitOK, nil},
		{[]string{"rules", "create", "shop", "bad", "source=channel.stat", "target.url=x"}, exitRefused, []string{"source", "channel.stat", "target.url"}},
		{[]string{"rules", "create", "shop", "bad", "source=channel.state", "target.url=http://127.0.0.1:9/x", "target.lanes=0"}, exitRefused, []string{"target.lanes", "from 1 to 256"}},
		{[]string{"rules", "update", "shop", "hook", "target.timeout=0s"}, exitRefused, []string{"target.timeout", "more than 0s"}},
		{[]string{"rules", "update", "shop", "hook", "target.lanes=", "target.batch_size=7"}, exitOK, []string{"hook"}},
		{[]string{"rules", "get", "shop", "hook", "--json"}, exitOK, []string{`"lanes": 8`, `"batch_size": 7`}},
		{[]string{"rules", "update", "shop", "hook", "target.lanes=2"}, exitOK, []string{"hook"}},
		{[]string{"rules", "update", "shop", "hook", "enabled=false"}, exitOK, []string{"false"}},
		{[]string{"rules", "get", "shop", "hook"}, exitOK, []string{"hook"}},
		{[]string{"rules", "list", "shop", "--json"}, exitOK, []string{`"lanes": 2`}},
		{[]string{"rules", "delete", "shop", "hook"}, exitOK, []string{"hook is deleted"}},
		{[]string{"limits", "update", "app/shop", "channels.hard=100", "channels.soft=80", "messageRate.hard=50"}, exitOK, []string{"app/shop", "channels", "80", "100", "calm", "messageRate"}},
		{[]string{"limits", "update", "app/shop", "messageSize.hard=2048"}, exitOK, []string{"messageSize  -    -     2048"}},
		{[]string{"limits", "update", "account/default", "connections.hard=5000"}, exitOK, []string{"account/default", "5000"}},
		{[]string{"limits", "update", "app/shop", "channels.hard=lots"}, exitRefused, []string{"channels.hard", "whole number"}},
		{[]string{"limits", "update", "shop", "channels.hard=1"}, exitUsage, []string{"app/ID or account/ID"}},
		{[]string{"limits", "list"}, exitOK, []string{"account/default", "app/shop"}},
		{[]string{"limits", "get", "app/shop"}, exitOK, []string{"SCOPE", "messageRate"}},
		{[]string{"limits", "get", "account/default"}, exitOK, []string{"4000  5000"}}, // the default soft threshold
		{[]string{"plans", "create", "2026", "monthlyBytes.hard=2GB", "channels.hard=7"}, exitOK, []string{"monthlyBytes", "2147483648"}},
		{[]string{"plans", "create", "2026"}, exitRefused, []string{"already exists"}},
		{[]string{"limits", "update", "app/shop", "plan=2026"}, exitOK, []string{"FROM PLAN", "2147483648  calm   2026", "100         calm   -"}},
		{[]string{"plans", "update", "2026", "monthlyBytes.hard=3000000000"}, exitOK, []string{"3000000000"}},
		{[]string{"limits", "get", "app/shop"}, exitOK, []string{"3000000000"}},
		{[]string{"plans", "list"}, exitOK, []string{"2026  1"}},
		{[]string{"usage"}, exitOK, []string{"in progress", "PEAK CHANNELS", "(all apps)", "shop"}},
		{[]string{"usage", "--csv", "--app", "shop", "--month", "2020-02"}, exitOK, []string{"\r\napp,default,shop,", ",2026,2020-02-01 00:00:00,2020-03-01 00:00:00,0,"}},
		{[]string{"usage", "--json", "--account", "nobody"}, exitRefused, []string{"nobody"}},
		{[]string{"usage", "--month", "02/2020"}, exitRefused, []string{"write it like 2026-01"}},
		{[]string{"usage", "--month", "2999-01"}, exitRefused, []string{`"2999-01" is in the future`}},
		{[]string{"usage", "--start", "2999-01", "--end", "2999-02"}, exitRefused, []string{"start", "is in the future"}},
		{[]string{"usage", "--xlsx"}, exitOK, []string{"xl/worksheets/sheet1.xml"}},
		{[]string{"usage", "--xlsx", "--csv"}, exitUsage, []string{"choose one"}},
		{[]string{"limits", "update", "app/shop", "connections=5"}, exitUsage, []string{"write connections.hard=5"}},
		{[]string{"limits", "update", "app/shop", "connections.hard=0"}, exitOK, []string{"connections.hard=0 removes the limit", "apps update shop --status disabled"}},
		{[]string{"plans", "update", "2026", "channels.hard=0"}, exitOK, []string{"channels.hard=0 removes the limit"}},
		{[]string{"apps", "update", "shop", "--account", "a b"}, exitRefused, []string{"not a valid account id"}},
		{[]string{"apps", "update", "demo", "--account", "acme"}, exitRefused, []string{"change the file"}},
		{[]string{"apps", "update", "shop", "--account", "acme"}, exitOK, []string{`account "acme" is new`, "Shop  acme"}},
		{[]string{"limits", "update", "account/acmee", "channels.hard=5"}, exitOK, []string{`"acmee" has no apps`, `nearest account with apps is "acme"`}},
		{[]string{"namespaces", "create", "shop", "kept", "persist=1h"}, exitOK, []string{"PERSIST", "1h"}},
		{[]string{"limits", "delete", "app/shop"}, exitOK, []string{"limits of app/shop are deleted"}},
		{[]string{"plans", "delete", "2026"}, exitOK, []string{"plan 2026 is deleted"}},
		{[]string{"apps", "delete", "shop"}, exitOK, []string{"app shop is deleted"}},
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
	if code != exitOK || !json.Valid([]byte(out)) {
		t.Errorf("as JSON: code %d, %s%s", code, out, errs)
	}
}

func TestMovedAppLeavesItsPastUsage(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	operate := func(args ...string) string { return begin(t, nil, nil, append(args, "--admin", s.admin)...).done() }
	operate("apps", "create", "shop", "--account", "old")
	var made struct{ Key string }
	json.Unmarshal([]byte(operate("keys", "create", "shop", "--json")), &made)
	publish := func(data string) (code int, errs string) {
		code, _, errs = command("publish", "chat:a", data, "--url", s.client, "--key", made.Key)
		return code, errs
	}
	expect := func(want string) {
		t.Helper()
		if code, errs := publish("x"); code != exitOK {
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
	operate("limits", "update", "account/new", "messageSize.hard=1024")
	operate("apps", "update", "shop", "--account", "new")
	expect("new/=1 new/shop=2 old/=1")
	if _, errs := publish(strings.Repeat("x", 2000)); !strings.Contains(errs, "limit is 1024") {
		t.Errorf("the new account's limit does not apply: %s", errs)
	}
}

func TestKeyValues(t *testing.T) {
	for _, c := range []struct {
		part any
		args []string
		want string
	}{
		{nil, []string{"a.b=1", "a.c=x y", "d=", "e=[1,2]", "f=true", "g==", "h=\"1\""}, `{"a":{"b":1,"c":"x y"},"d":null,"e":[1,2],"f":true,"g":"=","h":"1"}`},
		// What errors say can be typed, and shells remove quotes.
		{config.Rule{}, []string{"target.secrets=whsec_a"}, `{"target":{"secrets":["whsec_a"]}}`},
		{config.Rule{}, []string{"target.secrets=[whsec_a, whsec_b]"}, `{"target":{"secrets":["whsec_a","whsec_b"]}}`},
		{config.Rule{}, []string{`target.secrets=["whsec_a","whsec_b"]`}, `{"target":{"secrets":["whsec_a","whsec_b"]}}`},
		{config.Rule{}, []string{"target.headers.X-Tenant=42", "target.headers.X.Y=true", "target.headers.Z="}, `{"target":{"headers":{"X-Tenant":"42","X.Y":"true","Z":null}}}`},
		{config.Rule{}, []string{`target.headers={X-Tenant: "42"}`}, `{"target":{"headers":{"X-Tenant":"42"}}}`},
		{config.Rule{}, []string{`target.headers.X="42"`, "source=channel.state", "enabled=false"}, `{"enabled":false,"source":"channel.state","target":{"headers":{"X":"42"}}}`},
		{config.Rule{}, []string{"target.lanes=4", "target.timeout=5s", "target.tls.insecure_skip_verify=yes"}, `{"target":{"lanes":4,"timeout":"5s","tls":{"insecure_skip_verify":true}}}`},
		{config.Rule{}, []string{"channels.glob=chat:*", "target.lanes=many"}, `{"channels":{"glob":"chat:*"},"target":{"lanes":"many"}}`},
		{config.Rule{}, []string{"channels={glob: chat:*}"}, `{"channels":{"glob":"chat:*"}}`},
		{config.Rule{}, []string{"channels=[12]"}, `{"channels":"[12]"}`},
		{config.Namespace{}, []string{"persist_bytes=1GB", "mutable_messages=on", "persist=72h", "occupied_by="}, `{"mutable_messages":true,"occupied_by":null,"persist":"72h","persist_bytes":1073741824}`},
	} {
		got, err := keyValues(c.args, c.part)
		if b, _ := json.Marshal(got); err != nil || string(b) != c.want {
			t.Errorf("%q is %s, %v; want %s", c.args, b, err, c.want)
		}
	}
}
