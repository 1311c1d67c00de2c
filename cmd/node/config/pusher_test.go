package config

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func readPusherApps(t *testing.T, text string) ([]App, []Problem) {
	var in []any
	if err := yaml.Unmarshal([]byte(text), &in); err != nil {
		t.Fatal(err)
	}
	apps, _, problems := ReadApps(in)
	return apps, problems
}

func TestPusherProblems(t *testing.T) {
	const valid = `app_id: "1", key: k, secret: s`
	for apps, want := range map[string]string{
		`{id: a, pusher: {` + valid + `}}`:                                                                      "",
		`{id: a, pusher: {app_id: "1", key: k}}`:                                                                "pusher.secret: is missing",
		`{id: a, pusher: {app_id: "1", key: "a/b", secret: s}}`:                                                 `where a slash ends it`,
		`{id: a, pusher: {app_id: "1", key: "a:b", secret: s}}`:                                                 `pusher.key: "a:b" is not valid`,
		`{id: a, pusher: {app_id: "1", key: k, secret: k}}`:                                                     "equals the key",
		`{id: a, pusher: {` + valid + `, client_event: true}}`:                                                  "pusher.client_events",
		`{id: a, pusher: {` + valid + `}}, {id: b, pusher: {` + valid + `}}`:                                    `Pusher key of the app "a"`,
		`{id: a, pusher: {` + valid + `, webhooks: [{url: "grpc://h:1"}]}}`:                                     "not an HTTP URL",
		`{id: a, pusher: {` + valid + `, webhooks: [{url: "http://h"}, {url: "http://h"}]}}`:                    "also the URL of webhooks[0]",
		`{id: a, pusher: {` + valid + `, webhooks: [{url: "http://h", events: [occupied]}]}}`:                   "channel_occupied",
		`{id: a, pusher: {` + valid + `, webhooks: [{url: "http://h", batch_size: 0}]}}`:                        "webhooks[0].batch_size",
		`{id: a, namespaces: [{id: public}], pusher: {` + valid + `}}`:                                          "public_channels: must be set",
		`{id: a, keys: [{key: "a.b:c", capability: {"public:*": [subscribe]}}], pusher: {` + valid + `}}`:       "public_channels: must be set",
		`{id: a, namespaces: [{id: public}], pusher: {` + valid + `, public_channels: false}}`:                  "",
		`{id: a, pusher: {` + valid + `, webhooks: [{url: "http://h"}, {url: "http://h", channel_prefix: a}]}}`: "",
		`{id: a, pusher: {` + valid + `, webhooks: [{url: "http://h", channel_prefix: "a*"}]}}`:                 "matches no channel",
		`{id: a, pusher: {` + valid + `, allowed_origins: ["*", "http://a:1", "https://a/b"]}}`:                 "allowed_origins[2]",
		`{id: a, pusher: {` + valid + `, payloads: socket}}`:                                                    "soketi",
	} {
		if _, problems := readPusherApps(t, "["+apps+"]"); (want == "") != (len(problems) == 0) || !strings.Contains(fmt.Sprint(problems), want) {
			t.Errorf("%s has the problems %v, want %q", apps, problems, want)
		}
	}
}

func TestPusherSecretsAreNotShown(t *testing.T) {
	apps, problems := readPusherApps(t, `[{id: a, pusher: {app_id: "1", key: k, secret: hush, public_channels: false,
		webhooks: [{url: "https://u:hush@h/?t=hush", headers: {Authorization: hush}}]}}]`)
	shown := fmt.Sprint(problems, apps[0].ShowDialect("pusher"), Config{Apps: apps}.Summary(), AppChanges(nil, apps))
	if strings.Contains(shown, "hush") || !strings.Contains(shown, "public_channels: false") {
		t.Errorf("shown: %s", shown)
	}
	if kept, _ := DecodeApps(AppRecords(apps)); AppsDigest(kept) != AppsDigest(apps) || kept[0].Pusher.Secret != "hush" || *kept[0].Pusher.PublicChannels {
		t.Errorf("the settings change on their way through the partition log: %+v", kept[0].Pusher)
	}
}

func TestPusherWebhookPassesItsHeadersToItsRules(t *testing.T) {
	apps, problems := readPusherApps(t, `[{id: a, pusher: {app_id: "1", key: k, secret: hush, webhooks: [{url: "https://h/", headers: {X-Token: abc}}]}}]`)
	if got := apps[0].Pusher.Webhooks[0].Target().Headers; got["X-Token"] != "abc" {
		t.Errorf("the target has the headers %v; problems: %v", got, problems)
	}
}
