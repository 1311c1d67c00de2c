package config

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func readHook(t *testing.T, fields string) (Rule, []Problem) {
	t.Helper()
	in := map[string]any{"id": "check", "source": "channel.before_publish", "target": map[string]any{"url": "http://127.0.0.1:1/"}}
	if err := json.Unmarshal([]byte("{"+fields+"}"), &in); err != nil {
		t.Fatal(err)
	}
	return ReadRule(App{ID: "demo"}, in)
}

func TestHookDefaults(t *testing.T) {
	r, problems := readHook(t, "")
	if p := r.BeforePublish.Policy(); len(problems) > 0 || p.Retries != 2 || p.PublishOnFailure || p.Rooms != nil || *r.Target.Lanes != 256 {
		t.Errorf("policy %+v, %d lanes, problems %v", p, *r.Target.Lanes, problems)
	}
	// Older nodes refuse a stored rule with an unknown key.
	if r, _ = readHook(t, `"source":"channel.state"`); Record(r)["before_publish"] != nil {
		t.Errorf("another rule is stored as %v", Record(r))
	}
}

func TestInvalidHooks(t *testing.T) {
	for fields, want := range map[string]string{
		`"before_publish":{"on_failure":"drop"}`:                      "before_publish.on_failure",
		`"before_publish":{"retries":11}`:                             "from 0 to 10",
		`"before_publish":{"chat_rooms":"("}`:                         "before_publish.chat_rooms",
		`"before_publish":{"retries":1},"source":"channel.state"`:     "applies only to the source",
		`"target":{"url":"nats://127.0.0.1:1/s"}`:                     "http, https or lambda",
		`"target":{"url":"grpc://127.0.0.1:1"}`:                       "http, https or lambda",
		`"target":{"url":"http://a/","timeout":"11s"}`:                "at most 10s",
		`"target":{"url":"http://a/","format":"cloudevents"}`:         "target.format",
		`"target":{"url":"http://a/","format":"centrifugo"}`:          "target.format",
		`"target":{"url":"http://a/","format":"ably","mode":"plain"}`: "remove mode",
	} {
		if _, problems := readHook(t, fields); !strings.Contains(fmt.Sprint(problems), want) {
			t.Errorf("%s: the problems are %v, want %q", fields, problems, want)
		}
	}
}
