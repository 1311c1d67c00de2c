package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"testing"
)

// TestRulesInAblysShape creates disabled rules, so nothing is sent to the addresses in them.
func TestRulesInAblysShape(t *testing.T) {
	t.Parallel()
	n := run(t, settings(t.TempDir())).ready()
	n.steer("POST", "/accounts", `{"id":"acme"}`, 201, nil)
	n.steer("POST", "/accounts/acme/apps", `{"id":"shop"}`, 201, nil)
	const (
		keys      = `"region":"eu-west-1","authentication":{"authenticationMode":"credentials","accessKeyId":"AKIA","secretAccessKey":"s"}`
		shownKeys = `"region":"eu-west-1","access_key_id":"AKIA"`
	)
	body := func(ruleType, target string) string {
		return `{"ruleType":"` + ruleType + `","status":"disabled","requestMode":"single","source":{"channelFilter":"^chat:","type":"channel.message"},"target":{` + target + `}}`
	}
	check := func(method, path string, status int, ruleType, target, shown string) (id string) {
		var got struct {
			ID, Source, Channels, Problem string
			Enabled                       bool
			Target                        map[string]any
		}
		n.steer(method, path, body(ruleType, target), status, &got)
		var want map[string]any
		if err := json.Unmarshal([]byte(`{"format":"ably",`+shown+`}`), &want); err != nil {
			t.Fatal(err)
		}
		for _, withDefault := range []string{"timeout", "lanes", "batch_size", "linger"} {
			delete(got.Target, withDefault)
		}
		if got.Enabled || got.Source != "channel.message" || got.Channels != "^chat:" || got.Problem != "" || !reflect.DeepEqual(got.Target, want) {
			t.Errorf("%s: got %+v, want the target %v", ruleType, got, want)
		}
		return got.ID
	}
	var id string
	for _, c := range []struct{ ruleType, target, shown string }{
		{"http", `"url":"http://127.0.0.1:1/","enveloped":false,"format":"json"`, `"url":"http://127.0.0.1:1/","mode":"plain"`},
		{"aws/lambda", `"functionName":"f",` + keys, `"url":"lambda://f","mode":"single","aws":{"async":true,` + shownKeys + `}`},
		{"aws/sqs", `"awsAccountId":"123456789012","queueName":"q",` + keys, `"url":"sqs://123456789012/q","mode":"single","aws":{` + shownKeys + `}`},
		{
			"aws/kinesis", `"streamName":"s","partitionKey":"#{message.name}",` + keys,
			`"url":"kinesis://s","mode":"single","routing_key":"#{message.name}","aws":{` + shownKeys + `}`,
		},
		{
			"kafka", `"brokers":["127.0.0.1:1","127.0.0.1:2"],"routingKey":"t:#{channelName}","format":"msgpack","auth":{"sasl":{"mechanism":"plain","username":"u","password":"p"}}`,
			`"url":"kafkas://127.0.0.1:1,127.0.0.1:2/t","mode":"single","encoding":"msgpack","routing_key":"#{channelName}","username":"u","kafka":{"sasl":"plain"}`,
		},
		{
			"amqp/external", `"url":"amqps://u:p@127.0.0.1:1/v","routingKey":"k","mandatoryRoute":false,"persistentMessages":true,"messageTtl":60,"headers":[{"name":"a","value":"b"}]`,
			`"url":"amqps://u@127.0.0.1:1/v","mode":"single","routing_key":"k","headers":{"a":"b"},"amqp":{"allow_unroutable":true,"message_ttl":"1h0m0s"}`,
		},
	} {
		id = check("POST", "/apps/shop/rules", 201, c.ruleType, c.target, c.shown)
	}
	check("PATCH", "/apps/shop/rules/"+id, 200, "http", `"url":"http://127.0.0.1:1/"`, `"url":"http://127.0.0.1:1/","mode":"single"`)
	n.says("POST", "/apps/shop/rules", body("pulsar", ""), 400, "ruleType", "aws/lambda")
	n.says("POST", "/apps/shop/rules", body("kafka", `"routingKey":"#{channelName}:k"`), 400, "routingKey", "fixed topic")
	n.says("POST", "/apps/shop/rules", body("kafka", `"brokers":"one"`), 400, "wrong type")
	n.says("POST", "/apps/shop/rules", body("aws/lambda", `"functionName":"f","region":"eu-west-1"`), 400, "access_key_id")
}

// TestRuleUpdatesKeepHiddenCredentials sends the URL of a response back, as Terraform does. The rules are disabled.
func TestRuleUpdatesKeepHiddenCredentials(t *testing.T) {
	t.Parallel()
	n := run(t, settings(t.TempDir())).ready()
	n.steer("POST", "/accounts", `{"id":"acme"}`, 201, nil)
	n.steer("POST", "/accounts/acme/apps", `{"id":"shop"}`, 201, nil)
	for i, c := range []struct{ ruleType, more, given, shown, storedURL, storedPassword string }{
		{"http", "", "http://u:p@127.0.0.1:1/?token=t", "http://u:xxxxx@127.0.0.1:1/?token=xxxxx", "http://u:p@127.0.0.1:1/?token=t", ""},
		{"http", "", "http://token@127.0.0.1:1/", "http://xxxxx@127.0.0.1:1/", "http://token@127.0.0.1:1/", ""},
		{"amqp/external", `,"routingKey":"k"`, "amqps://u:p@127.0.0.1:1/v", "amqps://u@127.0.0.1:1/v", "amqps://u@127.0.0.1:1/v", "p"},
	} {
		id := fmt.Sprint("r", i)
		inAblysShape := func(url string) string {
			return fmt.Sprintf(`{"id":%q,"ruleType":%q,"status":"disabled","source":{"type":"channel.message"},"target":{"url":%q%s}}`, id, c.ruleType, url, c.more)
		}
		check := func(method, path, body string, status int) (response json.RawMessage) {
			t.Helper()
			n.steer(method, "/apps/shop/rules"+path, body, status, &response)
			var shown, stored struct {
				Target struct{ URL, Password string }
			}
			record := n.boot.Load().catalog.Apps.App("shop").Row.Rules[i].Config
			if err := errors.Join(json.Unmarshal(response, &shown), json.Unmarshal(record, &stored)); err != nil {
				t.Fatal(err)
			}
			if shown.Target.URL != c.shown || shown.Target.Password != "" || stored.Target.URL != c.storedURL || stored.Target.Password != c.storedPassword {
				t.Errorf("%s %s: shows %+v and stores %+v", method, body, shown, stored)
			}
			return response
		}
		check("POST", "", inAblysShape(c.given), 201)
		check("PATCH", "/"+id, string(check("GET", "/"+id, "", 200)), 200)
		check("PATCH", "/"+id, inAblysShape(c.shown), 200)
		check("PATCH", "/"+id, inAblysShape(c.given), 200)
	}
}
