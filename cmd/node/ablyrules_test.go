package node

import (
	"encoding/json"
	"reflect"
	"testing"
)

// TestRulesInAblysShape creates disabled rules, so nothing is sent to the addresses in them.
func TestRulesInAblysShape(t *testing.T) {
	t.Parallel()
	n := run(t, settings(t.TempDir())).ready()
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
