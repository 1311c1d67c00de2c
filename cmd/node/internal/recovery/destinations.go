package recovery

import (
	"cmp"
	"encoding/json"
	"net"
	"slices"
	"strings"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/backend/outbox"
	"innkeeper/transport/dispatch/target/aws"
)

// unreadable stands for the destinations of a definition that cannot be decoded here.
const unreadable = "(an address that cannot be read on this machine)"

var defaultPorts = map[string]string{
	"http": "80", "https": "443", "grpcs": "443", "kafka": "9092", "kafkas": "9092", "nats": "4222", "natss": "4222", "amqp": "5672", "amqps": "5671",
}

// Destinations returns what the apps in a backup connect to, each with descriptions of its users. It contains no credentials. The file of
// the new node is not known yet, so it includes the objects that such a file could replace.
func Destinations(rows func(table string) []tables.Row) map[string][]string {
	found := destinations{}
	var apps []config.App
	state, err := applied.Read(rows(applied.Table))
	if err == nil && state.Apps != nil {
		apps, err = terms.Applied(state.Apps.Apps)
	}
	if err != nil {
		found.add("the applied configuration", unreadable)
	}
	for _, app := range apps {
		found.addApp(app)
	}
	for _, row := range rows(authority.TableApps) {
		sources := definition.Sources{ID: row.Key, Row: new(auth.App), Adopts: true}
		if json.Unmarshal(row.Value, sources.Row) != nil {
			continue // it is not served either
		}
		if !definition.Standalone(sources.Row) {
			sources.File = &config.App{ID: row.Key}
		}
		found.addApp(definition.Resolve(sources).Config())
	}
	for address, users := range found {
		slices.Sort(users)
		found[address] = slices.Compact(users)
	}
	return found
}

type destinations map[string][]string

func (d destinations) add(user string, addresses ...string) {
	for _, address := range addresses {
		d[address] = append(d[address], user)
	}
}

func (d destinations) addApp(app config.App) {
	ofApp := " of app " + app.ID
	for _, rule := range app.Rules {
		d.add("rule "+rule.ID+ofApp, targetAddresses(rule.Target)...)
	}
	for _, o := range app.Outboxes {
		d.add("outbox "+o.ID+ofApp, slices.Concat(databaseAddresses(o.DSN), databaseAddresses(cmp.Or(o.NotificationDSN, o.DSN)))...)
	}
	for _, issuer := range app.Issuers {
		if issuer.KeysFile == "" {
			d.add("a token issuer"+ofApp, urlAddresses(cmp.Or(issuer.JWKSURL, issuer.Issuer))...)
		}
	}
	if app.Pusher != nil {
		for _, webhook := range app.Pusher.Webhooks {
			d.add("a Pusher webhook"+ofApp, urlAddresses(webhook.URL)...)
		}
	}
	d.add("the Centrifugo settings"+ofApp, endpointAddresses("", app.Centrifugo)...)
}

func targetAddresses(t config.Target) []string {
	switch scheme, _, _ := strings.Cut(strings.ToLower(t.URL), "://"); scheme {
	case "postgres", "postgresql":
		return databaseAddresses(t.URL)
	case "lambda", "sqs", "kinesis":
		addresses := awsAddresses(scheme, t.AWS.Region, t.AWS.Endpoint)
		if t.AWS.RoleARN != "" {
			addresses = append(addresses, awsAddresses("sts", t.AWS.Region, t.AWS.STSEndpoint)...)
		}
		return addresses
	}
	return urlAddresses(t.URL)
}

func awsAddresses(service, region, endpoint string) []string {
	return urlAddresses(cmp.Or(endpoint, aws.PublicEndpoint(service, region)))
}

func databaseAddresses(dsn string) []string {
	if servers := outbox.Servers(dsn); servers != nil {
		return servers
	}
	return []string{unreadable}
}

// endpointAddresses searches Centrifugo's settings, in which the key of every address ends with "endpoint".
func endpointAddresses(key string, value any) (addresses []string) {
	switch v := value.(type) {
	case map[string]any:
		for key, item := range v {
			addresses = append(addresses, endpointAddresses(key, item)...)
		}
	case []any:
		for _, item := range v {
			addresses = append(addresses, endpointAddresses(key, item)...)
		}
	case string:
		if v != "" && strings.HasSuffix(key, "endpoint") {
			return urlAddresses(v)
		}
	}
	return addresses
}

// urlAddresses also accepts lists of brokers and the targets of gRPC, which package url refuses.
func urlAddresses(url string) (addresses []string) {
	scheme, rest, ok := strings.Cut(url, "://")
	switch {
	case !ok:
		scheme, rest = "", url
	case scheme == "unix":
		return []string{rest}
	case scheme == "dns":
		_, rest, _ = strings.Cut(rest, "/")
	}
	rest = strings.TrimPrefix(rest, "/")
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		rest = rest[:end]
	}
	for host := range strings.SplitSeq(rest[strings.LastIndex(rest, "@")+1:], ",") {
		port := defaultPorts[strings.ToLower(scheme)]
		if _, _, err := net.SplitHostPort(host); err != nil && port != "" {
			host += ":" + port
		}
		addresses = append(addresses, cmp.Or(host, unreadable))
	}
	return addresses
}
