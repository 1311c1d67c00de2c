package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const awsKeys = "aws: {region: eu-west-1, endpoint: 'http://127.0.0.1:1', access_key_id: AKIA, secret_access_key: SECRET, session_token: SECRET}"

func ruleWithTarget(t *testing.T, source, target string) (Rule, []Problem) {
	t.Helper()
	var in map[string]any
	if err := yaml.Unmarshal(fmt.Appendf(nil, "{id: r, source: %s, target: {%s}}", source, target), &in); err != nil {
		t.Fatal(err)
	}
	return ReadRule(App{ID: "demo"}, in)
}

func TestValidTargetsAreShownWithoutSecrets(t *testing.T) {
	for _, target := range []string{
		"url: 'lambda://f:live', " + awsKeys,
		"url: 'sqs://123456789012/q.fifo', format: cloudevents, " + awsKeys,
		"url: 'kinesis://s', routing_key: '#{channelName | moduloHash(4)}', " + awsKeys,
		"url: 'KAFKAS://u:SECRET@a:9093,b:9093/t', kafka: {sasl: SCRAM-SHA-256, compression: None}, tls: {server_name: kafka}",
		"url: 'nats://a,b/events', nats: {token: SECRET}",
		"url: 'amqp://a/%2F', username: u, password: SECRET, amqp: {exchange: e, message_ttl: 1h}",
		"url: 'postgresql://u:SECRET@a/db?sslmode=require', postgres: {occupied_table: rt.Occupied}",
	} {
		rule, problems := ruleWithTarget(t, "channel.state", target)
		shown, _ := json.Marshal(Document(rule))
		stored, _ := json.Marshal(Record(rule))
		if len(problems) > 0 || strings.Contains(string(shown), "SECRET") || !strings.Contains(string(stored), "SECRET") {
			t.Errorf("%s: %v, shown as %s, stored as %s", target, problems, shown, stored)
		}
		if again, problems := KeptRule(App{ID: "demo"}, Record(rule)); len(problems) > 0 || again.Target.Settings() != rule.Target.Settings() {
			t.Errorf("%s is read back as %+v, %v", target, again.Target, problems)
		}
	}
}

func TestDefaultsDependOnTheTarget(t *testing.T) {
	for _, c := range []struct {
		source, target, format string
		batch                  int
	}{
		{"channel.state", "url: 'grpc://a:1'", "centrifugo", 100},
		{"channel.state", "url: 'grpc://a:1', format: innkeeper", "innkeeper", 100},
		{"channel.lifecycle", "url: 'grpc://a:1'", "innkeeper", 100},
		{"channel.message", "url: 'grpc://a:1', format: ably", "ably", 100},
		{"channel.lifecycle", "url: 'http://a/'", "innkeeper", 100},
		{"channel.state", "url: 'postgres://u@a/db'", "innkeeper", 1000},
		{"channel.state", "url: 'postgres://u@a/db', batch_size: 5", "innkeeper", 5},
	} {
		r, problems := ruleWithTarget(t, c.source, c.target)
		if len(problems) > 0 || r.Target.Format != c.format || *r.Target.BatchSize != c.batch {
			t.Errorf("%+v: got %v, format %s, batches of %d", c, problems, r.Target.Format, *r.Target.BatchSize)
		}
	}
}

func TestInvalidTargetsNameTheField(t *testing.T) {
	for target, field := range map[string]string{
		"url: 'lambda://f'":                                                "aws.region",
		"url: 'lambda://f', aws: {region: eu-west-1}":                      "aws.access_key_id",
		"url: 'lambda://f', aws: {region: eu-west-1, access_key_id: AKIA}": "aws.secret_access_key",
		"url: 'lambda://f', aws: {endpoint: 'u:SECRET@host'}":              "aws.endpoint",
		"url: 'lambda://f/../x', " + awsKeys:                               "url",
		"url: 'lambda://AKIA:SECRET@f', " + awsKeys:                        "url",
		"url: 'lambda://f', format: ably, encoding: msgpack, " + awsKeys:   "encoding",
		"url: 'sqs://q', " + awsKeys:                                       "url",
		"url: 'kafka://a'":                                                 "url",
		"url: 'kafka://u:SECRET/x@a/t'":                                    "url",
		"url: 'kafka://u:SECRET@a/t'":                                      "kafka.sasl",
		"url: 'kafka://a/t', kafka: {compression: zip}":                    "kafka.compression",
		"url: 'kafka://a/t', kafka: {sasl: plain}":                         "password",
		"url: 'kafka://a/t', tls: {server_name: a}":                        "tls",
		"url: 'kafka://a/t', routing_key: '#{room}'":                       "routing_key",
		"url: 'kafka://a/t', format: ably, mode: batched":                  "mode",
		"url: 'kafka://a/t', password: [SECRET]":                           "password",
		"url: 'kafka://a/t', " + awsKeys:                                   "aws",
		"url: 'nats://a:99999/s'":                                          "url",
		"url: 'nats://a/s.*'":                                              "url",
		"url: 'nats://a/s', routing_key: '>'":                              "routing_key",
		"url: 'nats://a/s', nats: {credentials: SECRET}":                   "nats.credentials",
		"url: 'amqp://a', amqp: {exchange: e}":                             "username",
		"url: 'amqp://u:SECRET@a'":                                         "amqp.exchange",
		"url: 'postgres://a/db'":                                           "username",
		"url: 'postgres://u@a/db?password=SECRET'":                         "url",
		"url: 'postgres://u@a/db', postgres: {table: 'x; DROP'}":           "postgres.table",
		"url: 'postgres://u@a/db', postgres: {occupied_table: o}":          "postgres.occupied_table",
		"url: 'http://a/', password: SECRET":                               "password",
	} {
		_, problems := ruleWithTarget(t, "channel.message", target)
		if !slices.ContainsFunc(problems, func(p Problem) bool { return p.Key == "target."+field }) || strings.Contains(fmt.Sprint(problems), "SECRET") {
			t.Errorf("%s: got %v, want a problem with %s and no secret", target, problems, field)
		}
	}
}
