package config

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/kinds"
)

// TargetAWS configures lambda://, sqs:// and kinesis:// targets.
type TargetAWS struct {
	Region             string `koanf:"region" help:"AWS region of the function, queue or stream." example:"eu-west-1" reload:"yes"`
	Endpoint           string `koanf:"endpoint" help:"URL of the service, for VPC endpoints and emulators. Default: the region's public endpoint." example:"http://127.0.0.1:4566" reload:"yes"`
	AccessKeyID        string `koanf:"access_key_id" help:"AWS access key ID." example:"AKIAIOSFODNN7EXAMPLE" reload:"yes"`
	SecretAccessKey    string `koanf:"secret_access_key" help:"Secret for access_key_id." example:"${file:/etc/innkeeper/aws.secret}" reload:"yes"`
	SessionToken       string `koanf:"session_token" help:"Session token, for temporary keys." example:"${AWS_SESSION_TOKEN}" reload:"yes"`
	DefaultCredentials bool   `koanf:"default_credentials" help:"Use the node's own AWS identity (environment, shared files, web identity, or container or instance role) instead of fixed keys." reload:"yes"`
	RoleARN            string `koanf:"role_arn" help:"IAM role to assume with the other credentials." example:"arn:aws:iam::123456789012:role/innkeeper" reload:"yes"`
	ExternalID         string `koanf:"external_id" help:"External ID for role_arn." example:"shop" reload:"yes"`
	STSEndpoint        string `koanf:"sts_endpoint" help:"URL of STS for role_arn. Default: the region's public endpoint." example:"http://127.0.0.1:4566" reload:"yes"`
	Async              bool   `koanf:"async" help:"For Lambda: queue invocations instead of waiting for the function. Events can then run in any order." reload:"yes"`
}

// TargetKafka configures kafka:// and kafkas:// targets.
type TargetKafka struct {
	SASL            string `koanf:"sasl" help:"SASL mechanism for username and password: plain, scram-sha-256 or scram-sha-512." example:"scram-sha-512" reload:"yes"`
	MaxMessageBytes int    `koanf:"max_message_bytes" help:"Largest record batch to produce. It must not exceed the topic's max.message.bytes. Default: 1000012." example:"2000000" reload:"yes"`
	Compression     string `koanf:"compression" help:"Compression of record batches: none, gzip, snappy, lz4 or zstd. Default: snappy." example:"none" reload:"yes"`
}

// TargetNATS configures nats:// and natss:// targets.
type TargetNATS struct {
	Token       string `koanf:"token" help:"NATS authentication token." example:"${NATS_TOKEN}" reload:"yes"`
	Credentials string `koanf:"credentials" help:"Contents of a NATS .creds file, or a user's NKey seed." example:"${file:/etc/innkeeper/nats.creds}" reload:"yes"`
}

// TargetAMQP configures amqp:// and amqps:// targets.
type TargetAMQP struct {
	Exchange        string         `koanf:"exchange" help:"Exchange to publish to. Default: the default exchange, where routing_key is the name of a queue." example:"events" reload:"yes"`
	MessageTTL      *time.Duration `koanf:"message_ttl" help:"How long a message may wait in a queue. Default: the queue's own setting." example:"1h" reload:"yes"`
	AllowUnroutable bool           `koanf:"allow_unroutable" help:"Let the broker drop events that match no queue, instead of retrying them." reload:"yes"`
}

// TargetPostgres configures postgres:// targets.
type TargetPostgres struct {
	Table         string `koanf:"table" help:"Table that stores the events. It is created if it does not exist. Default: innkeeper_events." example:"realtime.events" reload:"yes"`
	OccupiedTable string `koanf:"occupied_table" help:"For the source channel.state: table to maintain with the currently occupied channels. Default: none." example:"occupied_channels" reload:"yes"`
}

// Settings converts the settings for package target.
func (a TargetAWS) Settings() target.AWS {
	return target.AWS{
		Region: a.Region, Endpoint: a.Endpoint, AccessKeyID: a.AccessKeyID, SecretAccessKey: a.SecretAccessKey, SessionToken: a.SessionToken,
		DefaultCredentials: a.DefaultCredentials, RoleARN: a.RoleARN, ExternalID: a.ExternalID, STSEndpoint: a.STSEndpoint, Async: a.Async,
	}
}

// Settings converts the settings for package target.
func (t *Target) Settings() target.Settings {
	s := target.Settings{
		Username: t.Username, Password: t.Password, RoutingKey: t.RoutingKey, AWS: t.AWS.Settings(),
		Kafka: target.Kafka(t.Kafka), NATS: target.NATS(t.NATS), Postgres: target.Postgres(t.Postgres),
		AMQP: target.AMQP{Exchange: t.AMQP.Exchange, AllowUnroutable: t.AMQP.AllowUnroutable},
	}
	if ttl := t.AMQP.MessageTTL; ttl != nil {
		s.AMQP.MessageTTL = ttl.Milliseconds()
	}
	return s
}

// isTargetSecret reports whether a key of a target holds credentials that are never shown.
func isTargetSecret(key string) bool {
	return slices.Contains(target.SecretSettings, key)
}

// isTargetSecretPath is isTargetSecret for the path of a setting.
func isTargetSecretPath(path string) bool {
	return strings.Contains(path, ".target.") && isTargetSecret(path[strings.LastIndexByte(path, '.')+1:])
}

// separatePassword moves the password of a broker's or database's URL to the password setting, so that the URL can be shown.
func (t *Target) separatePassword() {
	if kind := kinds.Of(t.URL); kind != nil && slices.Contains(kind.Uses, "password") {
		if rest, password := target.CutPassword(t.URL); password != "" {
			t.URL, t.Password = rest, password
		}
	}
}

// kindSettings are the settings that only some kinds of targets use.
var kindSettings = []string{"headers", "secrets", "signing_key", "username", "password", "routing_key", "aws", "kafka", "nats", "amqp", "postgres"}

// httpKind stands for HTTP and gRPC in checks.
var httpKind = target.Kind{Name: "HTTP or gRPC", Uses: []string{"headers", "secrets", "signing_key"}}

// targetKind checks what depends on the scheme of the target's URL.
func (c ruleChecker) targetKind(at string, rule *Rule) {
	t := &rule.Target
	kind := kinds.Of(t.URL)
	if kind == nil {
		if hasScheme(t.URL, "http", "https", "grpc", "grpcs") {
			c.unusedSettings(at, t, &httpKind)
		}
		return
	}
	c.unusedSettings(at, t, kind)
	settings := t.Settings()
	for _, p := range kind.Check(t.URL, &settings) {
		if p.Warning {
			c.warn(at+"."+p.Field, "%s", p.Text)
		} else {
			c.bad(at+"."+p.Field, "%s", p.Text)
		}
	}
	if t.Mode == "batched" {
		c.bad(at+".mode", "batched applies only to HTTP, because %s receives one record per event; write single or plain", kind.Name)
	}
	if t.Encoding == "msgpack" && kind.JSONOnly {
		c.bad(at+".encoding", "msgpack cannot be sent to %s, which accepts only JSON; remove it", kind.Name)
	}
	if t.Postgres.OccupiedTable != "" {
		if rule.Source != dispatch.SourceChannelState {
			c.bad(at+".postgres.occupied_table", "needs the source channel.state, but the rule has %s", rule.Source)
		} else if t.Format != string(dispatch.Innkeeper) && t.Format != string(dispatch.CloudEvents) {
			c.bad(at+".postgres.occupied_table", "needs the format innkeeper or cloudevents, because %s has no gap marker", t.Format)
		}
	}
}

func (c ruleChecker) unusedSettings(at string, t *Target, kind *target.Kind) {
	for field, value := range reflect.ValueOf(t).Elem().Fields() {
		key := field.Tag.Get("koanf")
		empty := value.IsZero() || (value.Kind() == reflect.Map || value.Kind() == reflect.Slice) && value.Len() == 0
		if !empty && slices.Contains(kindSettings, key) && !slices.Contains(kind.Uses, key) {
			c.bad(at+"."+key, "does not apply to %s targets; remove it", kind.Name)
		}
	}
}
