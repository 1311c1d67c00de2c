package node

import (
	"encoding/json"
	"fmt"
	"testing"
)

// TestRequestsOfAblysCommandLine sends requests in the shapes that Ably's command line uses. No client publishes, so the rules send nothing.
func TestRequestsOfAblysCommandLine(t *testing.T) {
	t.Parallel()
	n := run(t, settings(t.TempDir())).ready()
	// expect compares the fields of a response, and those of its target, with pairs of names and values.
	expect := func(method, path, body string, want ...any) (shown map[string]any) {
		t.Helper()
		status := 200
		if method == "POST" {
			status = 201
		}
		n.steer(method, path, body, status, &shown)
		target, _ := shown["target"].(map[string]any)
		for i := 0; i < len(want); i += 2 {
			got, ok := shown[want[i].(string)]
			if !ok {
				got = target[want[i].(string)]
			}
			if got != want[i+1] {
				t.Errorf("%s %s %s: %s is %v, want %v", method, path, body, want[i], got, want[i+1])
			}
		}
		created, hasCreated := shown["created"].(float64)
		modified, hasModified := shown["modified"].(float64)
		if !hasCreated || !hasModified || modified < created {
			t.Errorf("%s %s: created %v, modified %v", method, path, shown["created"], shown["modified"])
		}
		return shown
	}
	edited := func(shown map[string]any, field string, value any) string {
		shown[field] = value
		text, _ := json.Marshal(shown)
		return string(text)
	}

	expect("GET", "/apps/demo", "", "created", 0.0)
	expect("GET", "/apps/demo/keys/root", "", "created", 0.0)
	n.steer("POST", "/accounts", `{"id":"acme"}`, 201, nil)
	expect("POST", "/accounts/acme/apps", `{"id":"shop","tlsOnly":false}`, "tlsOnly", false)
	for status, path := range map[int]string{400: "/apps/shop", 404: "/apps/absent"} {
		type fields struct {
			Message          string
			Code, StatusCode int
		}
		var refusal struct {
			fields
			Error fields
		}
		n.steer("PATCH", path, fmt.Sprintf(`{"name":"a","tlsOnly":%t}`, status == 400), status, &refusal)
		if refusal.fields != refusal.Error || refusal.Message == "" || refusal.Code != status*100 {
			t.Errorf("PATCH %s: the top level must repeat the error: %+v", path, refusal)
		}
	}
	expect("POST", "/apps/shop/keys", `{"name":"web","capability":{"*":["*"]}}`)

	const namespace = "/apps/shop/namespaces/chat"
	expect("POST", "/apps/shop/namespaces", `{"id":"chat","persisted":true}`, "persisted", true, "persistLast", false, "mutableMessages", false, "appId", "shop")
	expect("PATCH", namespace, `{"persist":"720h"}`)
	shown := expect("PATCH", namespace, `{"persisted":true,"persistLast":true}`, "persist", "720h0m0s", "persistLast", true)
	shown = expect("PATCH", namespace, edited(shown, "persist", nil), "persisted", false, "persistLast", true)
	expect("PATCH", namespace, edited(shown, "persist_messages", 100), "persisted", true, "persist", nil)
	expect("PATCH", namespace, `{"persisted":false}`, "persisted", true, "persist_messages", 100.0)
	n.says("PATCH", namespace, `{"persisted":false,"persist":"1h"}`, 400, "only one")

	const rule, url = "/apps/shop/rules/r", "http://127.0.0.1:1/"
	expect("POST", "/apps/shop/rules",
		fmt.Sprintf(`{"id":"r","ruleType":"http","requestMode":"batch","status":"disabled","source":{"channelFilter":"","type":"channel.message"},"target":{"url":%q}}`, url),
		"ruleType", "http", "requestMode", "batch", "status", "disabled", "appId", "shop", "source", "channel.message")
	expect("PATCH", rule, `{"ruleType":"http","target":{"url":"`+url+`a"}}`, "mode", "batched", "url", url+"a")
	expect("PATCH", rule, `{"target":{"url":"`+url+`b"}}`, "mode", "batched", "url", url+"b")
	expect("PATCH", rule, `{"requestMode":"single"}`, "mode", "single", "requestMode", "single", "url", url+"b")
	expect("PATCH", rule, `{"ruleType":"http","requestMode":"batch"}`, "mode", "batched", "url", url+"b")
	expect("PATCH", rule, `{"requestMode":"single","target":{"mode":"batched","url":"`+url+`c"}}`, "mode", "single", "url", url+"c")
	expect("PATCH", rule, `{"target":{"mode":"plain"}}`)
	expect("PATCH", rule, `{"requestMode":"single"}`, "mode", "plain")
	shown = expect("PATCH", rule, `{"source":{"channelFilter":"^chat:"},"status":"enabled"}`, "channels", "^chat:", "source", "channel.message", "enabled", true)
	shown = expect("PATCH", rule, edited(shown, "enabled", false), "status", "disabled", "mode", "plain")
	delete(shown, "kept_in")
	expect("POST", "/apps/shop/rules", edited(shown, "id", "copy"), "mode", "plain", "channels", "^chat:")
	n.says("PATCH", rule, `{"requestMode":"batches"}`, 400, "requestMode", "single or batch")
}
