package compat

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
)

// targetSettings lists the settings that the configuration accepts only with a target that needs level 3.
func targetSettings() []string {
	names := leaves(reflect.TypeFor[config.BeforePublish](), "koanf", "setting:rules.before_publish.") // only with a source that needs level 3
	for _, name := range leaves(reflect.TypeFor[config.Target](), "koanf", "setting:rules.target.") {
		section, _, _ := strings.Cut(strings.TrimPrefix(name, "setting:rules.target."), ".")
		if slices.Contains([]string{"username", "password", "routing_key", "aws", "kafka", "nats", "amqp", "postgres"}, section) {
			names = append(names, name)
		}
	}
	return names
}

func TestNewTargetsAndFormatsRequireLevel3(t *testing.T) {
	for _, c := range []struct {
		source, url, format string
		gated               bool
	}{
		{"channel.state", "http://127.0.0.1:1", "innkeeper", false},
		{"channel.message", "http://127.0.0.1:1", "ably", false},
		{"channel.message", "http://127.0.0.1:1", "innkeeper", true},
		{"channel.state", "http://127.0.0.1:1", "cloudevents", true},
		{"channel.before_publish", "http://127.0.0.1:1", "innkeeper", true},
		{"channel.state", "lambda://f", "innkeeper", true},
		{"channel.state", "sqs://123456789012/q", "innkeeper", true},
		{"channel.state", "kinesis://s", "innkeeper", true},
		{"channel.message", "KAFKA://127.0.0.1:1/t", "ably", true},
		{"channel.state", "nats://127.0.0.1:1/s", "innkeeper", true},
		{"channel.state", "amqp://127.0.0.1:1", "innkeeper", true},
		{"channel.state", "postgres://127.0.0.1:1/d", "innkeeper", true},
	} {
		rule := config.Rule{ID: "r", Source: c.source, Target: config.Target{URL: c.url, Format: c.format}}
		stored, err := json.Marshal(config.Record(rule))
		if err != nil {
			t.Fatal(err)
		}
		for origin, usage := range map[string]sample{
			"file":        {Apps: []config.App{{Rules: []config.Rule{rule}}}},
			"control API": {RuntimeApps: map[string]auth.App{"shop": {Rules: []auth.Rule{{Config: stored}}}}},
		} {
			if f, _ := requiredBy(usage); (f.Level() == protocol.Level3) != c.gated {
				t.Errorf("%+v from the %s requires level %d", c, origin, f.Level())
			}
		}
	}
}
