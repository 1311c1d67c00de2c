package importer

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestLaravelWithAbly(t *testing.T) {
	const key = "-xV_Hw.A-pwh7:s3cret-of_the-shop"
	const want = `[{"id":"-xV_Hw","keys":[{"key":"` + key + `"}],` +
		`"pusher":{"app_id":"-xV_Hw","client_events":true,"key":"-xV_Hw.A-pwh7","secret":"s3cret-of_the-shop"}}]`
	for text, want := range map[string]string{
		"BROADCAST_CONNECTION=ably\nABLY_KEY=" + key:                                    want,
		"BROADCAST_DRIVER=Ably\r\nPUSHER_APP_KEY=old\r\nABLY_KEY=\"" + key + "\"":       want,
		"BROADCAST_CONNECTION=ably\nREVERB_APP_KEY=old\nABLY_KEY=" + key:                want,
		"BROADCAST_CONNECTION=log\nPUSHER_APP_KEY=\nABLY_KEY=" + key:                    want,
		"services:\n  web:\n    environment:\n      ABLY_KEY: '" + key + "'\n":          want,
		"BROADCAST_CONNECTION=ably\nABLY_DISABLE_PUBLIC_CHANNELS=true\nABLY_KEY=" + key: strings.Replace(want, `"secret"`, `"public_channels":false,"secret"`, 1),
	} {
		r, err := Laravel(Source{Text: text})
		got, _ := json.Marshal(r.Document["apps"])
		if err != nil || string(got) != want || strings.Contains(strings.Join(r.Notes, ""), "s3cret") {
			t.Errorf("%q: %v\n%s\n%q", text, err, got, r.Notes)
		}
	}
	for _, value := range []string{"", "null", "shop.key", "shop:s3cret", "${KEY}", "shop.key:${SECRET}"} {
		_, err := Laravel(Source{Text: "BROADCAST_CONNECTION=ably\nABLY_KEY=" + value})
		if err == nil || !strings.Contains(err.Error(), "ABLY_KEY") || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("ABLY_KEY=%s: %v", value, err)
		}
	}
}

func TestLaravelKeepsOtherCredentialsBesideAbly(t *testing.T) {
	const pusher = "PUSHER_APP_ID=1\nPUSHER_APP_KEY=kept\nPUSHER_APP_SECRET=s\n"
	const compose = "services:\n  bot:\n    environment:\n      ABLY_KEY: a.b:c\n"
	readEnv := func(string) (string, error) { return "BROADCAST_CONNECTION=pusher\n" + pusher, nil }
	for _, src := range []Source{
		{Text: "BROADCAST_CONNECTION=ably\nABLY_KEY=\n" + pusher},
		{Text: "BROADCAST_CONNECTION=ably\n" + strings.ReplaceAll(pusher, "PUSHER", "REVERB")},
		{Text: "BROADCAST_CONNECTION=log\nABLY_KEY=a.b:c\n" + pusher},
		{Text: compose + "  web:\n    environment: {PUSHER_APP_ID: '1', PUSHER_APP_KEY: kept, PUSHER_APP_SECRET: s}\n"},
		{Text: compose, ReadFile: readEnv},
	} {
		r, err := Laravel(src)
		if got, _ := json.Marshal(r.Document["apps"]); err != nil || !strings.Contains(string(got), `"key":"kept"`) {
			t.Errorf("%q: %v\n%s", src.Text, err, got)
		}
	}
}

func TestLaravelNamesTheOptionsOfBothEchoPackages(t *testing.T) {
	r, err := Laravel(Source{Text: "BROADCAST_CONNECTION=ably\nABLY_KEY=a.b:c"})
	notes := strings.Join(r.Notes, "\n")
	if err != nil || !strings.Contains(notes, "wsHost") || !strings.Contains(notes, "realtimeHost") {
		t.Errorf("%v\n%s", err, notes)
	}
}
