package config

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// manyApps has every setting of apps.
const manyApps = `
apps:
- id: demo
  account: acme
  lifecycle: true
  keys:
  - {key: "demo.root:geheim", capability: {"[*]*": ["*"], "chat:*": [subscribe, publish]}, revocable_tokens: true, passive: true}
  - {key: "demo.none:geheim", capability: {}}
  - {key: "demo.all:geheim"}
  issuers: [{issuer: "https://login.example/", audience: chat, key: root, tls: {server_name: login}}]
  namespaces: [{id: chat, vacated_delay: 0s, occupied_by: connections, presence_members: 500, mutable_messages: true}, {id: news}]
  rules:
  - id: state
    source: channel.state
    channels: {glob: "chat:*"}
    target: {url: "https://a.example/?key=geheim", headers: {Authorization: geheim}, secrets: [whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw], linger: 0s}
- id: empty
`

// TestAppsAsRecords: apps come out of the partition log as they went in.
func TestAppsAsRecords(t *testing.T) {
	apps := load(t, manyApps).Apps
	text, err := json.Marshal(AppRecords(apps))
	if err != nil {
		t.Fatal(err)
	}
	var records []any
	if err := json.Unmarshal(text, &records); err != nil {
		t.Fatal(err)
	}
	got, _, problems := ReadApps(records)
	if !reflect.DeepEqual(got, apps) || len(problems) > 0 {
		t.Errorf("got  %+v\nwant %+v (%v)", got, apps, problems)
	}
	if AppsDigest(got) != AppsDigest(apps) || AppsDigest(apps) == AppsDigest(apps[:1]) || AppsDigest(nil) != "" {
		t.Error("digests do not tell apps apart, or tell the same apart")
	}
	if _, _, problems := ReadApps([]any{map[string]any{"id": "a b", "kyes": nil}}); len(problems) != 2 {
		t.Errorf("problems: %v", problems)
	}
}

func TestAppChanges(t *testing.T) {
	before := load(t, manyApps).Apps
	now := load(t, strings.NewReplacer("demo.all:geheim", "demo.all:geheim2", "demo.none", "demo.new", "500", "600", "Authorization: geheim", "Authorization: geheim2", "id: empty", "id: other").Replace(manyApps)).Apps
	var got []string
	for _, c := range AppChanges(before, now) {
		got = append(got, c.Op+" "+c.App+": "+c.Text)
	}
	want := []string{
		"add demo: key demo.new:***",
		"change demo: key demo.all:***  *: *  (another secret)",
		"change demo: namespace chat  occupied_by: connections  vacated_delay: 0s  presence_members: 600  mutable_messages  (was: occupied_by: connections  vacated_delay: 0s  presence_members: 500  mutable_messages)",
		"change demo: rule state  channel.state of channels ^chat: → https://a.example/?key=xxxxx",
		"remove demo: key demo.none:***",
		"add other: app other",
		"remove empty: app empty",
	}
	if len(got) != len(want) {
		t.Fatalf("got %d changes, want %d:\n%s", len(got), len(want), strings.Join(got, "\n"))
	}
	for i := range want {
		if !strings.HasPrefix(got[i], want[i]) {
			t.Errorf("got %s, want %s", got[i], want[i])
		}
	}
	if text := strings.Join(got, "\n"); strings.Contains(text, "geheim") || !strings.Contains(text, "(other headers)") {
		t.Errorf("the changes give a secret away, or do not name what has changed:\n%s", text)
	}
	if same := AppChanges(before, before); len(same) > 0 {
		t.Errorf("apps differ from themselves: %v", same)
	}
}
