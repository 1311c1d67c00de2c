package importer

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
)

const soketiFile = `{
	"port": 6002, "presence": {"maxMembersPerChannel": 500}, "adapter.driver": "redis",
	"appManager.array.apps": [
		{"id": 12345678901234567890, "key": "k", "secret": "s", "enable_client_messages": true, "maxConnections": 100, "webhooks": [
			{"url": "https://a.example/h", "event_types": ["member_added"], "headers": {"X-A.b": "c"}},
			{"url": "https://a.example/h", "event_types": ["member_removed", "other"], "filter": {"channel_name_starts_with": "presence-"}},
			{"lambda_function": "f", "event_types": ["member_added"]}]},
		{"id": "old", "enabled": false}]}`

const soketiEnv = `SOKETI_DEFAULT_APP_ID=my.app
SOKETI_DEFAULT_APP_KEY=k
SOKETI_DEFAULT_APP_WEBHOOKS='[{"url":"http://b/h","event_types":["channel_vacated"]}]'`

const laravelEnv = "APP_NAME=\"My Shop\"\r\nBROADCAST_CONNECTION=reverb\r\nPUSHER_APP_KEY=unused\r\n\r\n# Reverb\r\nREVERB_APP_ID=7\r\n" +
	"REVERB_APP_KEY=k # public\r\nREVERB_APP_SECRET=a$BC\r\nVITE_REVERB_APP_KEY=\"${REVERB_APP_KEY}\"\r\n"

func TestConversions(t *testing.T) {
	for _, c := range []struct {
		convert     func(string) (Result, error)
		input, want string
		notes       []string
	}{
		{Soketi, soketiFile, `{"apps":[{"id":"12345678901234567890","pusher":{"app_id":"12345678901234567890","client_events":true,"key":"k","secret":"s",` +
			`"webhooks":[{"events":["member_added","member_removed"],"headers":{"X-A.b":"c"},"url":"https://a.example/h"}]}}],` +
			`"channels":{"presence_members":500},"node":{"listen":":6002"}}`, []string{"maxConnections 100", "filter", `"other"`, "Lambda", `"old" is disabled`, "adapter"}},
		{Soketi, soketiEnv, `{"apps":[{"id":"my-app","pusher":{"app_id":"my.app","key":"k","secret":"app-secret",` +
			`"webhooks":[{"events":["channel_vacated"],"url":"http://b/h"}]}}],"node":{"listen":":6001"}}`, []string{"default secret"}},
		{Soketi, `{"port": 6003.0, "appManager.array.apps": [{"id": "a", "key": null, "secret": "s"}]}`,
			`{"apps":[{"id":"a","pusher":{"app_id":"a","key":"app-key","secret":"s"}}],"node":{"listen":":6003"}}`, []string{"has no key, so it gets soketi's default, app-key"}},
		{Laravel, laravelEnv, `{"apps":[{"id":"my-shop","pusher":{"app_id":"7","client_events":true,"key":"k","secret":"a$BC"}}]}`, []string{"REVERB_HOST"}},
	} {
		r, err := c.convert(c.input)
		if got, _ := json.Marshal(r.Document); string(got) != c.want || err != nil {
			t.Errorf("got  %s, %v\nwant %s", got, err, c.want)
		}
		for _, note := range c.notes {
			if !strings.Contains(strings.Join(r.Notes, "\n"), note) {
				t.Errorf("no note mentions %s: %q", note, r.Notes)
			}
		}
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	for _, c := range []struct {
		convert     func(string) (Result, error)
		input, want string
	}{
		{Soketi, `{"appManager":{"driver":"mysql"}}`, "the apps are in mysql"},
		{Soketi, `{"port":`, "invalid JSON"},
		{Soketi, "{\n\"port\": 1,\n}", "invalid JSON in line 3"},
		{Soketi, "// soketi\n" + soketiFile, "text before the opening {"},
		{Soketi, soketiFile + "}", "more text follows"},
		{Soketi, soketiEnv + "\nSOKETI_PORT=60.5", `port "60.5"`},
		{Soketi, "", "no enabled app"},
		{Laravel, "PUSHER_APP_ID=1\nPUSHER_APP_KEY=k\nPUSHER_APP_SECRET=", "PUSHER_APP_SECRET is not set"},
		{Laravel, "PUSHER_APP_ID=1\nPUSHER_APP_KEY=k\nPUSHER_APP_SECRET=${VAULT}", "does not define"},
		{Laravel, "A=1\n\nB=\"open\n", "line 3: the closing"},
		{Laravel, "A=1\n<html>", "line 2"},
		{Laravel, "A=x\n" + strings.Repeat("A=${A}${A}\n", 40), "exceeds"},
	} {
		if _, err := c.convert(c.input); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40q: %v, want an error with %q", c.input, err, c.want)
		}
	}
}

func TestEnvSyntax(t *testing.T) {
	got, err := parseEnv("export A = 1\nB='${A} #'\nC=\"${A}\\\"\\${A}\nx\" # comment\nD\nE=")
	if want := map[string]string{"A": "1", "B": "${A} #", "C": "1\"${A}\nx", "D": "", "E": ""}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func FuzzImport(f *testing.F) {
	for _, seed := range []string{soketiFile, soketiEnv, laravelEnv} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, convert := range []func(string) (Result, error){Soketi, Laravel} {
			if r, err := convert(text); err == nil && len(r.Document["apps"].([]any)) == 0 {
				t.Fatalf("%q yields no app and no error", text)
			}
		}
	})
}
