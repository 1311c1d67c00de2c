package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/knadh/koanf/v2"
)

// app is the smallest app that is accepted, to put below what a test is about.
const app = "\napps:\n- {id: demo, keys: [{key: 'demo.root:secret'}]}\n"

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "n1.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func load(t *testing.T, text string) Config {
	t.Helper()
	cfg, err := Load(write(t, text), nil, nil)
	if err != nil {
		t.Fatalf("Load: %v", err)
	}
	return cfg
}

func TestFileSetsEveryKey(t *testing.T) {
	got := load(t, `
node:
  role: core
  zone: eu-west-1a
  region: eu-west-1
  data_dir: ./data/n1
  listen: 127.0.0.1:8081
  extra_listen: ["127.0.0.1:6001"]
  auto_configure: true
  client_address_header: X-Real-IP
  tls: {acme: {domains: [a.example, b.example], email: admin@a.example, ca: "https://ca.example/directory"}}
  admin_listen: 127.0.0.1:8091
  cluster_listen: 127.0.0.1:7901
  gossip_listen: 127.0.0.1:7911
  cluster_advertise: n1:7901
  gossip_advertise: n1:7911
  join: ["127.0.0.1:7911", "127.0.0.1:7912"]
  bootstrap_expect: 3
  ordered_start: true
  drain_timeout: 11s
  drain_spread: 4s
  stream_lifetime: 45s
  proxied_stream_lifetime: 20s
apps:
- id: demo
  account: acme
  plan: free
  limits: {connections: 100, messageSize: 1MB, channels: {soft: 5}}
  keys:
  - {key: "demo.root:secret", capability: {"[*]*": ["*"]}}
  issuers:
  - {issuer: "https://login.example/", audience: chat, key: root, jwks_url: "https://login.example/keys", client_id_claim: email,
     capability_claim: rights, tls: {server_name: login}}
  - {issuer: backend, audience: chat, key: root, keys_file: testdata/issuer.pem}
  namespaces:
  - {id: chat, vacated_delay: 2s, occupied_by: connections, presence_members: 500}
  rules:
  - id: state
    source: channel.state
    channels: "^chat:"
    target:
      {url: "https://127.0.0.1:9000/events", format: centrifugo, headers: {X-Key: abc}, secrets: [whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw],
       timeout: 1500ms, lanes: 4, batch_size: 50, linger: 0s, tls: {server_name: sink.example}}
state_events: {vacated_delay: 6s, restart_grace: 31s, reconnect_grace: 32s, loss_grace: 33s, retention: 5000, retention_max: 6000, retention_max_bytes: 7000000, retention_age: 8h}
channels: {idle_close: 61s, occupancy_interval: 2s, presence_members: 300, per_connection: 5000, retention: 3m, replicas: 2, min_replicas: 1, erase_delay: 2h}
admin: {tokens: [a-token-that-is-long], access: [{name: grafana, role: viewer, token: a-token-to-look-with}], anonymous: metrics, own_accounts: [acme],
  oidc: {issuer: "https://login.example", client_id: innkeeper, client_secret: a-secret-of-the-client, url: "https://ops.example/x", claim: groups, values: [sre], scopes: [groups]}}
limits: {new_apps: {channels: {soft: 8, hard: 10}, messageSize: {hard: 2048}}, new_apps_plan: free, plans: {free: {connections: 2, messageRate: {hard: 7}}}, address_connections: 50, address_requests: 500}
websocket: {compression: true, compression_level: 6, compression_min_size: 100}
meter: {minutes: 48h, hours: 72h, days: 96h, months: 120h, memory_bytes: 4096}
tracing: {enabled: false, endpoint: "https://collector:4318", sample: 2.5%, service_name: chat, headers: {X-Key: abc}, tls: {server_name: c}}
outbound: {proxy: "http://me:pw@proxy:3128", proxy_resolves: true, no_proxy: [.internal], deny_private: true, allow_private: [10.1.0.0/16], only: [example.com], allow_in_copy: ["staging.example.com:443"]}
cluster: {partitions: 64, trust_refused: false, relay: false, survive: region, preferred_region: eu-west-1, feature_level: 4, id: abc, secrets: [a-cluster-secret-that-is-long-enough, plaintext]}
log: {level: debug, format: json}
`)
	want := Config{
		Node: Node{
			TLS:         ListenTLS{ACME: ACME{Domains: []string{"a.example", "b.example"}, Email: "admin@a.example", CA: "https://ca.example/directory"}},
			ExtraListen: []string{"127.0.0.1:6001"}, AutoConfigure: true, ClientAddressHeader: "X-Real-IP",
			Role: "core", DataDir: "./data/n1", Listen: "127.0.0.1:8081", AdminListen: "127.0.0.1:8091", ClusterListen: "127.0.0.1:7901",
			GossipListen: "127.0.0.1:7911", ClusterAdvertise: "n1:7901", GossipAdvertise: "n1:7911",
			Join: []string{"127.0.0.1:7911", "127.0.0.1:7912"}, BootstrapExpect: 3, OrderedStart: true,
			DrainTimeout: 11 * time.Second, DrainSpread: 4 * time.Second, StreamLifetime: 45 * time.Second, ProxiedStreamLifetime: 20 * time.Second,
			Zone: "eu-west-1a", Region: "eu-west-1",
		},
		Apps: []App{{
			ID:      "demo",
			Account: "acme",
			Plan:    "free",
			Limits:  LimitSet{"connections": {Hard: 100}, "messageSize": {Hard: 1 << 20}, "channels": {Soft: 5}, "messageRate": {Hard: 7}},
			Keys:    []Key{{Key: "demo.root:secret", Capability: map[string][]string{"[*]*": {"*"}}}},
			Issuers: []Issuer{
				{
					Issuer: "https://login.example/", Audience: "chat", Key: "root", JWKSURL: "https://login.example/keys", ClientIDClaim: "email",
					CapabilityClaim: "rights", TLS: TLS{ServerName: "login"},
				},
				{Issuer: "backend", Audience: "chat", Key: "root", KeysFile: "testdata/issuer.pem"},
			},
			Namespaces: []Namespace{{ID: "chat", VacatedDelay: new(2 * time.Second), OccupiedBy: "connections", PresenceMembers: new(500)}},
			Rules: []Rule{{
				ID: "state", Source: "channel.state", Channels: "^chat:",
				Target: Target{
					URL: "https://127.0.0.1:9000/events", Format: "centrifugo", Headers: map[string]string{"X-Key": "abc"},
					Secrets: []string{"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}, Timeout: new(1500 * time.Millisecond),
					Lanes: new(4), BatchSize: new(50), Linger: new(time.Duration(0)), TLS: TLS{ServerName: "sink.example"},
				},
			}},
		}},
		StateEvents: StateEvents{VacatedDelay: 6 * time.Second, RestartGrace: 31 * time.Second, ReconnectGrace: new(32 * time.Second), LossGrace: 33 * time.Second, Retention: 5000, RetentionMax: 6000, RetentionMaxBytes: 7_000_000, RetentionAge: 8 * time.Hour},
		Channels:    Channels{IdleClose: 61 * time.Second, OccupancyInterval: 2 * time.Second, PresenceMembers: 300, PerConnection: 5000, Retention: 3 * time.Minute, Replicas: new(2), MinReplicas: 1, BacklogBytes: 1 << 30, EraseDelay: 2 * time.Hour},
		Admin: Admin{Tokens: []string{"a-token-that-is-long"}, Access: []AdminAccess{{"grafana", "viewer", "a-token-to-look-with"}}, Anonymous: "metrics", OwnAccounts: []string{"acme"}, OIDC: AdminOIDC{
			Issuer: "https://login.example", ClientID: "innkeeper", ClientSecret: "a-secret-of-the-client", URL: "https://ops.example/x", Claim: "groups", Values: []string{"sre"}, Scopes: []string{"groups"},
		}},
		Limits:    Limits{NewApps: map[string]map[string]int{"channels": {"soft": 8, "hard": 10}, "messageSize": {"hard": 2048}}, NewAppsPlan: "free", Plans: map[string]LimitSet{"free": {"connections": {Hard: 2}, "messageRate": {Hard: 7}}}, AddressConnections: 50, AddressRequests: 500},
		WebSocket: WebSocket{Compression: true, CompressionLevel: 6, CompressionMinSize: 100},
		Meter:     Meter{Minutes: 48 * time.Hour, Hours: 72 * time.Hour, Days: 96 * time.Hour, Months: 120 * time.Hour, MemoryBytes: 4096},
		Tracing: Tracing{
			Enabled: new(false), Endpoint: "https://collector:4318", Sample: new(0.025), ServiceName: "chat", Headers: map[string]string{"X-Key": "abc"},
			TLS: TracingTLS{ServerName: "c"},
		},
		Outbound: Outbound{Proxy: "http://me:pw@proxy:3128", ProxyResolves: true, NoProxy: []string{".internal"}, DenyPrivate: true, AllowPrivate: []string{"10.1.0.0/16"}, Only: []string{"example.com"}, AllowInCopy: []string{"staging.example.com:443"}},
		Cluster:  Cluster{Partitions: 64, TrustRefused: new(false), Relay: new(false), Survive: "region", PreferredRegion: "eu-west-1", FeatureLevel: 4, ID: "abc", Secrets: []string{"a-cluster-secret-that-is-long-enough", "plaintext"}},
		Log:      Log{Level: "debug", Format: "json"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestDefaults(t *testing.T) {
	got := load(t, app)
	want := Default()
	want.Apps = []App{{ID: "demo", Keys: []Key{{Key: "demo.root:secret", Capability: map[string][]string{"*": {"*"}}}}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	rule := load(t, `
apps:
- id: demo
  keys: [{key: 'demo.root:s'}]
  namespaces: [{id: chat}]
  rules: [{id: r, source: channel.state, target: {url: 'https://example.org/e'}}]
`).Apps[0]
	want.Apps[0].Rules = []Rule{{Target: Target{
		URL: "https://example.org/e", Format: "innkeeper", Timeout: new(DefaultTargetTimeout),
		Lanes: new(DefaultLanes), BatchSize: new(DefaultBatchSize), Linger: new(DefaultLinger),
	}}}
	if got, want := rule.Rules[0].Target, want.Apps[0].Rules[0].Target; !reflect.DeepEqual(got, want) {
		t.Errorf("target that sets nothing: %+v, want %+v", got, want)
	}
	grpc := load(t, "apps:\n- {id: demo, keys: [{key: 'demo.root:s'}], rules: [{id: r, source: channel.state, target: {url: 'grpc://example.org:9'}}]}")
	if got := grpc.Apps[0].Rules[0].Target.Format; got != "centrifugo" {
		t.Errorf("gRPC target has format %q", got)
	}
	if ns := rule.Namespaces[0]; ns.OccupiedBy != "subscribers" || ns.VacatedDelay != nil {
		t.Errorf("namespace that sets nothing: %+v", ns)
	}
}

func TestFlagBeatsVariableBeatsFileBeatsDefault(t *testing.T) {
	path := write(t, "node: {listen: '127.0.0.1:1', admin_listen: '127.0.0.1:2', data_dir: /file}\nstate_events: {vacated_delay: 1s}"+app)
	environ := []string{
		"PATH=/bin",
		"INNKEEPER_NODE_LISTEN=127.0.0.1:11", "INNKEEPER_NODE_ADMIN_LISTEN=127.0.0.1:12",
		"INNKEEPER_STATE_EVENTS_VACATED_DELAY=250ms",
		"INNKEEPER_NODE_JOIN=10.0.0.1:7910, 10.0.0.2:7910",
		"INNKEEPER_CLUSTER_TRUST_REFUSED=false",
		"INNKEEPER_CONFIG=elsewhere.yaml",
		"INNKEEPER_ADMIN_TOKEN=of-the-operator", // for commands, not for nodes
		"INNKEEPER_SERVICE_HOST=10.1.1.1", "INNKEEPER_PORT_8080_TCP_ADDR=10.1.1.1", "INNKEEPER_PORT=tcp://10.1.1.1:8080",
	}
	cfg, err := Load(path, environ, map[string]string{"node.listen": "127.0.0.1:21", "cluster.partitions": "16"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name      string
		got, want any
	}{
		{"flag over variable", cfg.Node.Listen, "127.0.0.1:21"},
		{"variable over file", cfg.Node.AdminListen, "127.0.0.1:12"},
		{"variable of a section with an underscore", cfg.StateEvents.VacatedDelay, 250 * time.Millisecond},
		{"file over default", cfg.Node.DataDir, "/file"},
		{"flag over default", cfg.Cluster.Partitions, 16},
		{"list in a variable", cfg.Node.Join, []string{"10.0.0.1:7910", "10.0.0.2:7910"}},
		{"switch in a variable", *cfg.Cluster.TrustRefused, false},
		{"default", cfg.Channels.IdleClose, time.Minute},
		{"only join, as join names others", cfg.Node.BootstrapExpect, 0},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, c.got, c.want)
		}
	}
}

func TestEverySettingIsFlagAndVariable(t *testing.T) {
	text := map[string]string{"text": "x", "number": "1", "true|false": "true", "duration": "1s", "list": "a,b"}
	for _, s := range Settings() {
		if s.Help == "" {
			t.Errorf("%s has no help", s.Path)
		}
		// A load with only this set may fail in its checks; that it was understood shows in the origin of the problem.
		_, err := Load("", []string{s.Env + "=" + text[s.Kind]}, nil)
		if err != nil && strings.Contains(err.Error(), "unknown") {
			t.Errorf("variable %s: %v", s.Env, err)
		}
		_, err = Load("", nil, map[string]string{s.Path: text[s.Kind]})
		if err != nil && strings.Contains(err.Error(), "unknown flag") {
			t.Errorf("flag %s: %v", s.Path, err)
		}
	}
}

func TestBootstrapExpectFollowsFromJoin(t *testing.T) {
	for _, c := range []struct {
		name, node string
		want       int
	}{
		{"no join", "{}", 1},
		{"empty join", "{join: []}", 1},
		{"join without value", "{join: }", 1},
		{"only itself", "{gossip_listen: '127.0.0.1:7911', join: ['127.0.0.1:7911']}", 1},
		{"only itself by name", "{gossip_listen: '127.0.0.1:7911', join: ['localhost:7911']}", 1},
		{"only itself as advertised", "{gossip_listen: '0.0.0.0:7911', gossip_advertise: 'n1:7911', join: ['N1:7911']}", 1},
		{"only itself on a wildcard", "{gossip_listen: '0.0.0.0:7911', gossip_advertise: '10.0.0.1:7911', join: ['127.0.0.1:7911']}", 1},
		{"only itself by the name of cluster_advertise", "{gossip_listen: ':7911', gossip_advertise: '10.0.0.1:7911', cluster_advertise: 'n1:7900', join: ['n1:7911']}", 1},
		{"another on the host of cluster_advertise", "{gossip_listen: ':7911', gossip_advertise: '10.0.0.1:7911', cluster_advertise: 'n1:7900', join: ['n1:7912']}", 0},
		{"others", "{join: ['10.0.0.1:7910']}", 0},
		{"itself and others", "{join: ['127.0.0.1:7910', '10.0.0.1:7910']}", 0},
		{"same port, other loopback", "{join: ['127.0.0.2:7910']}", 0},
		{"explicit", "{join: ['10.0.0.1:7910'], bootstrap_expect: 3}", 3},
		{"explicit, others join this one", "{bootstrap_expect: 3}", 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := load(t, "node: "+c.node+app).Node.BootstrapExpect; got != c.want {
				t.Errorf("bootstrap_expect = %d, want %d", got, c.want)
			}
		})
	}
}

// TestRefused lists bad files with what the error must tell: the key first, then parts of the text.
func TestRefused(t *testing.T) {
	rule := func(rest string) string {
		return "apps:\n- {id: demo, keys: [{key: 'demo.root:secret'}], rules: [{id: r, source: channel.state, " + rest + "}]}"
	}
	issuer := func(rest string) string {
		return "apps:\n- {id: demo, keys: [{key: 'demo.root:secret'}, {key: 'demo.users:secret'}], issuers: [{" + rest + "}]}"
	}
	key := func(key string) string { return "apps:\n- {id: demo, keys: [{key: '" + key + "'}]}" }
	capability := func(c string) string {
		return "apps:\n- {id: demo, keys: [{key: 'demo.root:secret', capability: " + c + "}]}"
	}
	for _, c := range []struct {
		name, text string
		want       []string
	}{
		// Keys that nobody knows.
		{"misspelt", "node: {listn: 'a:1'}" + app, []string{"node.listn: unknown key", "nearest known one is node.listen"}},
		{"of another product", "engine: {type: redis}" + app, []string{"engine: unknown key; valid keys here: admin, apps, auth, "}},
		{"swapped letters", "state_events: {vacated_dealy: 1s}" + app, []string{"state_events.vacated_dealy", "state_events.vacated_delay"}},
		{"in the wrong section", "vacated_delay: 1s" + app, []string{"vacated_delay: unknown key", "state_events.vacated_delay"}},
		{"misspelt section", "channel: {idle_close: 1s}" + app, []string{"channel: unknown key", "known one is channels"}},
		{"below a list", "apps:\n- {id: demo, keys: [{kye: 'demo.root:s'}]}", []string{"apps[0].keys[0].kye: unknown key", "apps[].keys[].key"}},
		{"flat instead of nested", "node.listen: 'a:1'" + app, []string{"node.listen: is a path, not a key; write node: {listen: …}"}},
		{"flat below a section", "node: {tls.acme.ca: 'https://a/'}" + app, []string{"node.tls.acme.ca: is a path, not a key; write tls: {acme: {ca: …}}"}},
		{"flat below a list", "apps: [{id: a, keys: [{key: 'a.b:c'}], rules: [{id: x, source: channel.state, target.url: 'http://a/'}]}]", []string{"apps[0].rules[0].target.url: is a path, not a key; write target: {url: …}"}},

		// Values of another type.
		{"number for text", "node: {data_dir: 5}" + app, []string{"node.data_dir: 5 is a number", "must be text; put it in quotes"}},
		{"text for number", "cluster: {partitions: many}" + app, []string{`cluster.partitions: "many" is not a whole number`}},
		{"size for a number", "cluster: {partitions: 1k}" + app, []string{`cluster.partitions: "1k" is not a whole number`}},
		{"text for size", "state_events: {retention_max_bytes: 512 apples}" + app, []string{`"512 apples" is not a number of bytes, such as`, "512MB"}},
		{"fraction", "cluster: {partitions: 1.5}" + app, []string{"cluster.partitions: 1.5", "whole number"}},
		{"duration without unit", "state_events: {vacated_delay: 5}" + app, []string{"state_events.vacated_delay: 5 is a number", "unit", "5s"}},
		{"nonsense duration", "state_events: {vacated_delay: soon}" + app, []string{`"soon" is not a duration`, "5s"}},
		{"zone with a space", "node: {zone: eu west}" + app, []string{"node.zone", `"eu west"`, "letters, digits"}},
		{"region without a zone", "node: {region: eu}" + app, []string{"node.zone", "required when node.region is set"}},
		{"unknown goal", "cluster: {survive: rack}" + app, []string{"cluster.survive", `"rack"`}},
		{"goal without a region", "cluster: {survive: region}" + app, []string{"node.region", "at least 3 regions"}},
		{"preference without a region", "cluster: {preferred_region: eu}" + app, []string{"node.region", "cluster.preferred_region"}},
		{"goal without replicas", "node: {region: eu, zone: a}\nchannels: {replicas: 0}\ncluster: {survive: region}" + app, []string{"channels.replicas", "1 or more"}},
		{"text for switch", "cluster: {trust_refused: maybe}" + app, []string{"cluster.trust_refused", "true or false"}},
		{"text for list", "node: {join: '10.0.0.1:7910'}" + app, []string{"node.join", "must be a list"}},
		{"list for section", "node: [1]" + app, []string{"node: is a list", "section"}},
		{"map for list", "apps: {id: demo}", []string{"apps: is a map", "must be a list"}},
		{"hole in a list", "node: {join: [~]}" + app, []string{"node.join[0]: is empty"}},
		{"text for operations", capability(`{"*": subscribe}`), []string{"apps[0].keys[0].capability[*]", "must be a list"}},

		// Addresses.
		{"no port", "node: {listen: localhost}" + app, []string{`node.listen: "localhost" is not an address`, "host:port"}},
		{"port out of range", "node: {listen: '127.0.0.1:70000'}" + app, []string{`"70000"`, "0 to 65535"}},
		{"URL for address", "node: {admin_listen: 'http://a:1'}" + app, []string{"node.admin_listen", "host:port"}},
		{"join without port", "node: {join: ['10.0.0.1']}" + app, []string{"node.join[0]", "host:port"}},
		{"join with port 0", "node: {join: ['10.0.0.1:0']}" + app, []string{"node.join[0]", "names no port"}},
		{"join twice", "node: {join: ['a:1', 'a:1']}" + app, []string{"node.join[1]", "twice"}},
		{"a header with a colon", `node: {client_address_header: "X-Real-IP:"}` + app, []string{`node.client_address_header: "X-Real-IP:" is not the name of a header`}},
		{"a proxy by name", "node: {trusted_proxies: [127.0.0.1, proxy.internal]}" + app, []string{`node.trusted_proxies[1]: "proxy.internal" is neither an IP address nor a range`}},
		{"two listeners on one port", "node: {listen: '127.0.0.1:8180'}" + app, []string{"node.admin_listen", "is also node.listen"}},
		{"wildcard not advertised", "node: {cluster_listen: '0.0.0.0:7900'}" + app, []string{"node.cluster_advertise", "0.0.0.0:7900"}},
		{"wildcard without host", "node: {gossip_listen: ':7910'}" + app, []string{"node.gossip_advertise: is not set", ":7910"}},
		{"wildcard advertised", "node: {cluster_advertise: '0.0.0.0:7900'}" + app, []string{"node.cluster_advertise", "not reachable by other nodes"}},
		{"empty data dir", "node: {data_dir: ''}" + app, []string{"node.data_dir: is empty"}},

		// Founding and joining.
		{"alone and with others", "node: {join: ['10.0.0.1:7910'], bootstrap_expect: 1}" + app, []string{"node.bootstrap_expect: 1 would bootstrap", "10.0.0.1:7910", "separate single-node cluster", "remove bootstrap_expect"}},
		{"joins nobody", "node: {bootstrap_expect: 0}" + app, []string{"node.bootstrap_expect: 0 means to join", "set it to 1"}},
		{"joins only itself", "node: {join: ['127.0.0.1:7910'], bootstrap_expect: 0}" + app, []string{"node.bootstrap_expect"}},
		{"negative", "node: {bootstrap_expect: -1}" + app, []string{"-1 is out of range", "0 to 15"}},

		// Numbers and delays.
		{"unknown feature level", "cluster: {feature_level: 99}" + app, []string{"cluster.feature_level: 99 is out of range", "levels 1 to"}},
		{"no partitions", "cluster: {partitions: 0}" + app, []string{"cluster.partitions: 0 is not a valid number of partitions", "a power of two from 8 to 4096"}},
		{"too many partitions", "cluster: {partitions: 5000}" + app, []string{"5000", "a power of two from 8 to 4096"}},
		{"odd partitions", "cluster: {partitions: 100}" + app, []string{"100", "a power of two from 8 to 4096"}},
		{"negative delay", "state_events: {vacated_delay: -1s}" + app, []string{"state_events.vacated_delay: -1s is negative"}},
		{"negative loss grace", "state_events: {loss_grace: -1s}" + app, []string{"state_events.loss_grace"}},
		{"negative reconnect grace", "state_events: {reconnect_grace: -1s}" + app, []string{"state_events.reconnect_grace"}},
		{"short stream lifetime", "node: {stream_lifetime: 10ms}" + app, []string{"node.stream_lifetime"}},
		{"negative grace", "state_events: {restart_grace: -1s}" + app, []string{"state_events.restart_grace"}},
		{"negative idle close", "channels: {idle_close: -1s}" + app, []string{"channels.idle_close"}},
		{"a short token", "admin: {tokens: [short]}" + app, []string{"admin.tokens[0]: has 5 characters", "openssl rand"}},
		{"a short token with a role", "admin: {access: [{name: a, role: viewer, token: short}]}" + app, []string{"admin.access[0].token: has 5 characters"}},
		{"a token without a name", "admin: {access: [{role: viewer, token: a-token-that-is-long}]}" + app, []string{"admin.access[0].name: is missing"}},
		{"a role that is none", "admin: {access: [{name: a, role: root, token: a-token-that-is-long}]}" + app, []string{"admin.access[0].role: \"root\" is not a role; it must be viewer, operator or admin"}},
		{"two tokens of one name", "admin: {access: [{name: a, role: viewer, token: a-token-that-is-long}, {name: a, role: admin, token: another-long-token-x}]}" + app, []string{"admin.access[1].name: \"a\" is also the name of admin.access[0]"}},
		{"one token twice", "admin: {access: [{name: a, role: viewer, token: a-token-that-is-long}, {name: b, role: admin, token: a-token-that-is-long}]}" + app, []string{"admin.access[1].token: is also the token of admin.access[0]"}},
		{"a list of tokens with roles", "admin: {access: [a-token-that-is-long]}" + app, []string{"admin.access[0]: is text"}},
		{"own account", "admin: {own_accounts: ['']}" + app, []string{"admin.own_accounts[0]"}},
		{"anonymous", "admin: {anonymous: everybody}" + app, []string{"admin.anonymous: \"everybody\" is not known; it must be none, metrics, viewer or admin"}},
		{"half an identity provider", "admin: {oidc: {client_id: x}}" + app, []string{"admin.oidc.issuer: is missing"}},
		{"an identity provider that anybody could pose as", "admin: {tokens: [a-token-that-is-long], oidc: {issuer: 'http://login.example', url: 'https://ops.example', client_id: x, claim: groups, client_secret: a-secret-of-the-client, values: [sre], scopes: [groups]}}" + app, []string{"admin.oidc.issuer: \"http://login.example\" is not usable"}},
		{"a short secret of an identity provider", "admin: {tokens: [a-token-that-is-long], oidc: {issuer: 'https://login.example', url: 'https://ops.example', client_id: x, claim: groups, client_secret: short, values: [sre], scopes: [groups]}}" + app, []string{"admin.oidc.client_secret: has 5 characters"}},
		{"everybody at an identity provider", "admin: {tokens: [a-token-that-is-long], oidc: {issuer: 'https://login.example', url: 'https://ops.example', client_id: x, claim: groups, client_secret: a-secret-of-the-client}}" + app, []string{"admin.oidc.values: is missing"}},
		{"no claim of an identity provider", "admin: {tokens: [a-token-that-is-long], oidc: {issuer: 'https://login.example', url: 'https://ops.example', client_id: x, client_secret: a-secret-of-the-client, values: [sre], scopes: [groups]}}" + app, []string{"admin.oidc.claim: is missing"}},
		{"an identity provider without tokens", "admin: {oidc: {issuer: 'https://login.example', url: 'https://ops.example', client_id: x, claim: groups, client_secret: a-secret-of-the-client, values: [sre], scopes: [groups]}}" + app, []string{"admin.oidc: needs admin.tokens or admin.access"}},
		{"a token with a space", "admin: {tokens: ['a token that is long']}" + app, []string{"admin.tokens[0]: contains white space"}},
		{"a short cluster secret", "cluster: {secrets: [plaintext, short]}" + app, []string{"cluster.secrets[1]: has 5 characters; it needs at least 32", "innkeeper secret"}},
		{"ACME without domains", "node: {tls: {acme: {email: a@b.example}}}" + app, []string{"node.tls.acme.domains: is empty", "remove the other settings"}},
		{"a wildcard", "node: {tls: {acme: {domains: ['*.a.example']}}}" + app, []string{`node.tls.acme.domains[0]: "*.a.example" is a wildcard`}},
		{"an address as domain", "node: {tls: {acme: {domains: [a.example, 10.0.0.1]}}}" + app, []string{`node.tls.acme.domains[1]: "10.0.0.1" is an IP address`}},
		{"a URL as domain", "node: {tls: {acme: {domains: ['https://a.example']}}}" + app, []string{`node.tls.acme.domains[0]: "https://a.example" is not a host name`}},
		{"a domain twice", "node: {tls: {acme: {domains: [a.example, a.example]}}}" + app, []string{`node.tls.acme.domains[1]: "a.example" is listed twice`}},
		{"no e-mail address", "node: {tls: {acme: {domains: [a.example], email: admin}}}" + app, []string{`node.tls.acme.email: "admin" is not an e-mail address`}},
		{"a CA without TLS", "node: {tls: {acme: {domains: [a.example], ca: 'http://ca.example/'}}}" + app, []string{`node.tls.acme.ca: "http://ca.example/" is not the URL`, "https://"}},
		{"no file of a CA", "node: {tls: {acme: {domains: [a.example], ca_file: /no/such/file}}}" + app, []string{"node.tls.acme.ca_file: there is no file /no/such/file"}},
		{"no CA in the file", "node: {tls: {acme: {domains: [a.example], ca_file: load_test.go}}}" + app, []string{"node.tls.acme.ca_file: load_test.go holds no certificate"}},
		{"a cluster secret with spaces", "cluster: {secrets: ['correct horse battery staple correct horse']}" + app, []string{"cluster.secrets[0]: holds white space"}},
		{"an unknown limit", "limits: {new_apps: {chanels: {hard: 5}}}" + app, []string{"limits.new_apps.chanels: is not a limit", "known are channels"}},
		{"a negative rate", "limits: {address_connections: -1}" + app, []string{"limits.address_connections: -1 is out of range", "0 for no limit"}},
		{"a rate that is no limit", "limits: {address_requests: 2000000}" + app, []string{"limits.address_requests: 2000000 is out of range", "from 1 to 1000000"}},
		{"a negative limit", "limits: {new_apps: {channels: {hard: -5}}}" + app, []string{"limits.new_apps.channels.hard: is -5", "from 1 to 1000000000"}},
		{"an unknown limit of an app", "apps: [{id: a, limits: {conections: 5}}]", []string{"apps[0].limits.conections: is not a limit", "known are channels"}},
		{"a message size that is too large", "apps: [{id: a, limits: {messageSize: 3MB}}]", []string{"apps[0].limits.messageSize.hard: is 3145728", "to 2097152"}},
		{"a bad limit of a plan", "limits: {plans: {free: {channels: -1}}}" + app, []string{"limits.plans.free.channels.hard: is -1"}},
		{"soft above hard", "limits: {new_apps: {channels: {soft: 9, hard: 8}}}" + app, []string{"limits.new_apps.channels.soft: is 9, above the hard threshold 8"}},
		{"soft of one thing", "limits: {new_apps: {messageSize: {soft: 2000}}}" + app, []string{"limits.new_apps.messageSize.soft", "set hard"}},
		{"a limit that is a number", "limits: {new_apps: {channels: 5}}" + app, []string{"limits.new_apps[channels]: 5 is a number"}},
		{"neither soft nor hard", "limits: {new_apps: {channels: {firm: 5}}}" + app, []string{"limits.new_apps.channels.firm: is not known; a limit has soft and hard"}},
		{"compression level", "websocket: {compression: true, compression_level: 10}" + app, []string{"websocket.compression_level: 10 is out of range", "1 to 9"}},
		{"a SOCKS proxy", "outbound: {proxy: 'socks5://proxy:1080'}" + app, []string{"outbound.proxy: is not valid", "http://HOST:PORT"}},
		{"a port in no_proxy", "outbound: {proxy: 'http://proxy:3128', no_proxy: ['db:5432']}" + app, []string{`outbound.no_proxy: "db:5432" is not a domain`}},
		{"a URL in an allowlist", "outbound: {only: ['https://example.com']}" + app, []string{`outbound.only: "https://example.com" is not a destination`}},
		{"proxy_resolves without a proxy", "outbound: {proxy_resolves: true}" + app, []string{"outbound.proxy_resolves: has no effect"}},
		{"minutes for ever", "meter: {minutes: 9000h}" + app, []string{"meter.minutes: 9000h0m0s is out of range", "to 1488h0m0s"}},
		{"collector without scheme", "tracing: {endpoint: 'collector:4318'}" + app, []string{`tracing.endpoint: "collector:4318" is not the address`, "http://localhost:4318"}},
		{"collector over gRPC", "tracing: {endpoint: 'grpc://collector:4317'}" + app, []string{"tracing.endpoint: ", "http://localhost:4318"}},
		{"collector with a query", "tracing: {endpoint: 'http://collector?key=geheim'}" + app, []string{"tracing.endpoint: has a query", "tracing.headers"}},
		{"more than all", "tracing: {sample: 5}" + app, []string{"tracing.sample: 5 is out of range", "from 0 to 1", "1%"}},
		{"less than none", "tracing: {sample: -1%}" + app, []string{"tracing.sample: -0.01 is out of range"}},
		{"no share", "tracing: {sample: some}" + app, []string{`tracing.sample: "some" is not a share`}},
		{"TLS to a collector without", "tracing: {endpoint: 'http://a', tls: {server_name: x}}" + app, []string{"tracing.tls: is set, but", "is not encrypted"}},
		{"line break for a collector", `tracing: {endpoint: 'http://a', headers: {x: "a\nb"}}` + app, []string{"tracing.headers[x]: contains a line break"}},
		{"hours shorter than minutes", "meter: {hours: 100h}" + app, []string{"meter.hours: 100h0m0s is shorter than the 168h0m0s"}},
		{"unreachable minimum", "channels: {min_replicas: 2}" + app, []string{"channels.min_replicas: 2 is out of range", "which is 1"}},
		{"too many replicas", "channels: {replicas: 5}" + app, []string{"channels.replicas: 5 is out of range", "from 0 to 4 nodes"}},
		{"no channels", "channels: {per_connection: 0}" + app, []string{"channels.per_connection: 0 is out of range", "from 1 to 100000 channels"}},
		{"no members", "channels: {presence_members: 0}" + app, []string{"channels.presence_members: 0 is out of range", "from 1 to 100000 members"}},
		{"long interval", "channels: {occupancy_interval: 1m}" + app, []string{"channels.occupancy_interval: 1m0s is too long", "15s"}},
		{"no retention", "state_events: {retention: 0}" + app, []string{"state_events.retention: 0 is out of range"}},
		{"bound below the retention", "state_events: {retention: 5000, retention_max: 4999}" + app, []string{"state_events.retention_max: 4999 is out of range", "5000"}},
		{"few bytes", "state_events: {retention_max_bytes: 1}" + app, []string{"state_events.retention_max_bytes: 1 is too small"}},
		{"negative erase delay", "channels: {erase_delay: -1h}" + app, []string{"channels.erase_delay: -1h0m0s is negative"}},
		{"negative age", "state_events: {retention_age: -1h}" + app, []string{"state_events.retention_age: -1h0m0s is negative"}},
		{"level", "log: {level: loud}" + app, []string{`log.level: "loud" is not known`, "debug, info, warn or error"}},
		{"log format", "log: {format: xml}" + app, []string{`log.format: "xml"`, "text or json"}},

		// Apps and keys.
		{"app without id", "apps: [{keys: [{key: 'a.b:c'}]}]", []string{"apps[0].id: is missing"}},
		{"app with a bad id", "apps: [{id: 'a b', keys: [{key: 'a.b:c'}]}]", []string{`apps[0].id: "a b" is not an id`}},
		{"two apps of one id", "apps: [{id: a, keys: [{key: 'a.b:c'}]}, {id: a, keys: [{key: 'a.b:c'}]}]", []string{"apps[1].id", "also the id of apps[0]"}},
		{"key of another app", key("other.root:geheim"), []string{"apps[0].keys[0].key", `"other.root" belongs to the app "other"`, "demo.root"}},
		{"key without secret", key("demo.root"), []string{"apps[0].keys[0].key: has no colon"}},
		{"key with empty secret", key("demo.root:"), []string{`"demo.root" has no secret`}},
		{"key without dot", key("demo:geheim"), []string{`"demo" has no dot`}},
		{"key with two dots", key("demo.a.b:geheim"), []string{`"demo.a.b" is not the name of a key`}},
		{"colon in the secret", key("demo.root:geh:eim"), []string{`the secret of "demo.root" holds`}},
		{"dot in the secret", key("demo.root:geh.eim"), []string{"letters, digits, - and _"}},
		{"space in the secret", key("demo.root:geh eim"), []string{"white space"}},
		{"two keys of one name", "apps: [{id: a, keys: [{key: 'a.b:geheim'}, {key: 'a.b:geheim2'}]}]", []string{"apps[0].keys[1].key", `"a.b" is also the name of keys[0]`}},
		{"secret of another type", "apps: [{id: a, keys: ['a.b:geheim']}]", []string{"apps[0].keys[0]: is text", "section"}},
		{"unknown operation", capability(`{"chat:*": [subscirbe]}`), []string{"apps[0].keys[0].capability[chat:*]", `"subscirbe" is not an operation; did you mean "subscribe"`}},
		{"star among others", capability(`{"*": ["*", publish]}`), []string{"must stand alone"}},
		{"grants nothing", capability(`{"*": []}`), []string{"grants nothing"}},
		{"no resource", capability(`{"": [publish]}`), []string{"names no channel"}},
		{"a resource of another kind", capability(`{"[chat]*": [publish]}`), []string{"apps[0].keys[0].capability[[chat]*]: the [chat] qualifier is no longer used", "name the rooms directly"}},
		{"a kind without a name", capability(`{"[meta]": [subscribe]}`), []string{"apps[0].keys[0].capability[[meta]]: the resource has no name"}},

		// Namespaces and rules.
		{"namespace twice", "apps: [{id: a, keys: [{key: 'a.b:c'}], namespaces: [{id: x}, {id: x}]}]", []string{"apps[0].namespaces[1].id", "namespaces[0]"}},
		{"namespace with colon", "apps: [{id: a, keys: [{key: 'a.b:c'}], namespaces: [{id: 'x:y'}]}]", []string{`apps[0].namespaces[0].id: "x:y"`}},
		{"namespace without id", "apps: [{id: a, keys: [{key: 'a.b:c'}], namespaces: [{vacated_delay: 1s}]}]", []string{"apps[0].namespaces[0].id: is missing"}},
		{"namespace with a negative delay", "apps: [{id: a, keys: [{key: 'a.b:c'}], namespaces: [{id: x, vacated_delay: -2s}]}]", []string{"apps[0].namespaces[0].vacated_delay: -2s is negative"}},
		{"occupied by what", "apps: [{id: a, keys: [{key: 'a.b:c'}], namespaces: [{id: x, occupied_by: members}]}]", []string{`apps[0].namespaces[0].occupied_by: "members"`, "subscribers or connections"}},
		{"rule twice", "apps: [{id: a, keys: [{key: 'a.b:c'}], rules: [{id: x, source: channel.state, target: {url: 'http://a/'}}, {id: x, source: channel.state, target: {url: 'http://a/'}}]}]", []string{"apps[0].rules[1].id", "rules[0]"}},
		{"unknown source", "apps: [{id: a, keys: [{key: 'a.b:c'}], rules: [{id: x, source: channel.messages, target: {url: 'http://a/'}}]}]", []string{`apps[0].rules[0].source: "channel.messages"`, "channel.state"}},
		{"regular expression", rule("channels: '(?=x)', target: {url: 'http://a/'}"), []string{"apps[0].rules[0].channels", "(?=x)", "RE2"}},
		{"no URL", rule("target: {}"), []string{"apps[0].rules[0].target.url: is missing"}},
		{"URL scheme", rule("target: {url: 'ftp://a/'}"), []string{"apps[0].rules[0].target.url", `"ftp"`, "http, https, grpc or grpcs"}},
		{"URL without host", rule("target: {url: 'http:///x'}"), []string{"names no host"}},
		{"URL broken", rule("target: {url: 'http://a b/'}"), []string{"is not a URL"}},
		{"format", rule("target: {url: 'http://a/', format: xml}"), []string{`apps[0].rules[0].target.format: "xml"`, "innkeeper, cloudevents, centrifugo or ably"}},
		{"timeout", rule("target: {url: 'http://a/', timeout: 31s}"), []string{"apps[0].rules[0].target.timeout: 31s is out of range", "at most 30s"}},
		{"no time", rule("target: {url: 'http://a/', timeout: 0s}"), []string{"target.timeout: 0s is out of range", "more than 0s"}},
		{"no time, without a unit", rule("target: {url: 'http://a/', timeout: 0}"), []string{"target.timeout: 0s is out of range"}},
		{"no lane", rule("target: {url: 'http://a/', lanes: 0}"), []string{"target.lanes: 0 is out of range", "1 to 256"}},
		{"no batch", rule("target: {url: 'http://a/', batch_size: 0}"), []string{"target.batch_size: 0 is out of range", "1 to 1000"}},
		{"gRPC without port", rule("target: {url: 'grpc://a'}"), []string{"target.url", "names no port"}},
		{"gRPC with path", rule("target: {url: 'grpc://a:1/x'}"), []string{"target.url", "more than host and port"}},
		{"gRPC header", rule("target: {url: 'grpc://a:1', headers: {grpc-x: z}}"), []string{"target.headers[grpc-x]", "cannot be sent over gRPC"}},
		{"gRPC header value", rule("target: {url: 'grpc://a:1', headers: {x: ü}}"), []string{"target.headers[x]", "non-ASCII"}},
		{"gRPC secret", rule("target: {url: 'grpc://a:1', secrets: [geheimgeheimgeheim]}"), []string{"target.secrets: sign HTTP requests only"}},
		{"short secret", rule("target: {url: 'http://a/', secrets: [geheim]}"), []string{"target.secrets[0]: is a key of 6 bytes", "openssl rand"}},
		{"secret that is no base64", rule("target: {url: 'http://a/', secrets: ['whsec_geheim!']}"), []string{"target.secrets[0]: is not base64"}},
		{"secret that is no list", rule("target: {url: 'http://a/', secrets: geheim}"), []string{"target.secrets: is text, but it must be a list"}},
		{"webhook header", rule("target: {url: 'http://a/', headers: {Webhook-Id: z}}"), []string{"target.headers[Webhook-Id]", "set secrets"}},
		{"lanes", rule("target: {url: 'http://a/', lanes: 257}"), []string{"target.lanes: 257 is out of range", "1 to 256"}},
		{"batch size", rule("target: {url: 'http://a/', batch_size: -1}"), []string{"target.batch_size: -1 is out of range", "1 to 1000"}},
		{"linger", rule("target: {url: 'http://a/', linger: 11s}"), []string{"target.linger: 11s is out of range", "0s to 10s"}},
		{"ably of state", rule("target: {url: 'http://a/', format: ably}"), []string{"target.format: ably does not support the source channel.state"}},
		{"mode of another format", rule("target: {url: 'http://a/', mode: single}"), []string{`target.mode: "single" belongs to the format ably`}},
		{"encoding of another format", rule("target: {url: 'http://a/', encoding: msgpack}"), []string{`target.encoding: "msgpack" belongs to the format ably`}},
		{"encoding", "apps: [{id: a, keys: [{key: 'a.b:c'}], rules: [{id: x, source: channel.message, target: {url: 'http://a/', format: ably, encoding: xml}}]}]", []string{`target.encoding: "xml"`, "json or msgpack"}},
		{"encoding of plain requests", "apps: [{id: a, keys: [{key: 'a.b:c'}], rules: [{id: x, source: channel.message, target: {url: 'http://a/', format: ably, mode: plain, encoding: msgpack}}]}]", []string{"target.encoding: msgpack cannot be used with the mode plain"}},
		{"signing key of another format", rule("target: {url: 'http://a/', signing_key: root}"), []string{`target.signing_key: "root" belongs to the format ably`, "secrets"}},
		{"batches over gRPC", "apps: [{id: a, keys: [{key: 'a.b:c'}], rules: [{id: x, source: channel.message, target: {url: 'grpc://a:1', format: ably, mode: batched}}]}]", []string{"target.mode: batched applies only to HTTP"}},
		{"TLS without TLS", rule("target: {url: 'http://a/', tls: {server_name: x}}"), []string{"target.tls: is set, but", "is not encrypted"}},
		{"trust nobody and anybody", rule("target: {url: 'https://a/', tls: {insecure_skip_verify: true, server_name: x}}"), []string{"tls.insecure_skip_verify: true skips verification"}},
		// Issuers.
		{"issuer without a name", issuer("audience: b, key: root"), []string{"issuers[0].issuer: is missing", "claim iss"}},
		{"issuer without an audience", issuer("issuer: 'https://a', key: root"), []string{"issuers[0].audience: is missing", "claim aud"}},
		{"issuer without a key", issuer("issuer: 'https://a', audience: b"), []string{"issuers[0].key: is missing", "root or users"}},
		{"issuer with an unknown key", issuer("issuer: 'https://a', audience: b, key: demo.root"), []string{`issuers[0].key: "demo.root" is not the id of a key`, "root or users"}},
		{"issuer without an address", issuer("issuer: backend, audience: b, key: root"), []string{"issuers[0].jwks_url: is missing", `"backend"`, "keys_file"}},
		{"issuer with a path for its address", issuer("issuer: backend, audience: b, key: root, jwks_url: /keys"), []string{`issuers[0].jwks_url: "/keys" is not an address`}},
		{"issuer with two places for keys", issuer("issuer: a, audience: b, key: root, jwks_url: 'https://a', keys_file: testdata/issuer.pem"), []string{"issuers[0].jwks_url: is set together with keys_file"}},
		{"issuer with a file that is not there", issuer("issuer: a, audience: b, key: root, keys_file: /no/such/file"), []string{"issuers[0].keys_file: there is no file /no/such/file"}},
		{"issuer with a file without keys", issuer("issuer: a, audience: b, key: root, keys_file: load_test.go"), []string{"issuers[0].keys_file: load_test.go", "BEGIN PUBLIC KEY"}},
		{"issuer with TLS over http", issuer("issuer: 'http://a', audience: b, key: root, tls: {server_name: x}"), []string{"issuers[0].tls: is set", "https"}},
		{"two issuers alike", issuer("issuer: 'https://a', audience: b, key: root}, {issuer: 'https://a', audience: b, key: users"),
			[]string{`issuers[1].audience: "b" is the audience of apps[0].issuers[0] as well`}},

		{"certificate without key", rule("target: {url: 'https://a/', tls: {cert_file: x}}"), []string{"tls.key_file: is missing"}},
		{"key without certificate", rule("target: {url: 'https://a/', tls: {key_file: x}}"), []string{"tls.cert_file: is missing"}},
		{"no such file", rule("target: {url: 'https://a/', tls: {ca_file: /no/such/file}}"), []string{"tls.ca_file: there is no file /no/such/file"}},
		{"no certificate in the file", rule("target: {url: 'https://a/', tls: {ca_file: load_test.go}}"), []string{"tls.ca_file: load_test.go holds no certificate", "BEGIN CERTIFICATE"}},
		{"no pair", rule("target: {url: 'https://a/', tls: {cert_file: load_test.go, key_file: load_test.go}}"), []string{"tls.cert_file: load_test.go and load_test.go are not a matching certificate and key"}},
		{"header name", rule("target: {url: 'http://a/', headers: {'X Y': z}}"), []string{"apps[0].rules[0].target.headers[X Y]"}},
		{"header value", rule(`target: {url: 'http://a/', headers: {X: "a\nb"}}`), []string{"headers[X]", "line break"}},

		{"an empty file", "# nothing\n", []string{"the file is empty"}},

		// Not even YAML.
		{"broken", "node: {listen", []string{"n1.yaml: not valid YAML", "line 1"}},
		{"a list", "- a", []string{"must be a map of sections"}},
		{"key twice", "node: {listen: 'a:1', listen: 'a:2'}", []string{"not valid YAML", "listen"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Load(write(t, c.text), nil, nil)
			if err == nil {
				t.Fatal("was accepted")
			}
			for _, part := range append(c.want, "n1.yaml") {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("%q is missing in: %v", part, err)
				}
			}
			if strings.Contains(err.Error(), "geheim") {
				t.Errorf("the error gives a secret away: %v", err)
			}
			var e *Error
			if errors.As(err, &e) && len(e.Problems) != 1 {
				t.Errorf("%d problems for one mistake: %v", len(e.Problems), err)
			}
		})
	}
}

func TestProblemsAreReportedTogether(t *testing.T) {
	_, err := Load(write(t, "node: {listn: 'a:1', data_dir: 7}\ncluster: {partitions: 0}"+app), []string{"INNKEEPER_LOG_LEVEL=loud"}, map[string]string{"state_events.retention": "x"})
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("got %v", err)
	}
	want := []string{"state_events.retention", "node.listn", "node.data_dir", "cluster.partitions", "log.level"}
	var got []string
	for _, p := range e.Problems {
		got = append(got, p.Key)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, part := range []string{"5 problems", "log.level (variable INNKEEPER_LOG_LEVEL)", "state_events.retention (flag --state_events.retention)"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q is missing in: %v", part, err)
		}
	}
}

func TestUnknownVariablesAndFlags(t *testing.T) {
	path := write(t, app)
	for name, want := range map[string]string{
		"INNKEEPER_NODE_LISTN": "nearest known one is INNKEEPER_NODE_LISTEN",
		"INNKEEPER_APPS_0_ID":  "in the file only",
	} {
		if _, err := Load(path, []string{name + "=x"}, nil); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
	if _, err := Load(path, nil, map[string]string{"node.joim": "x"}); err == nil || !strings.Contains(err.Error(), "--node.join") {
		t.Errorf("unknown flag: %v", err)
	}
}

func TestMissingFile(t *testing.T) {
	if _, err := Load(filepath.Join(t.TempDir(), "none.yaml"), nil, nil); err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Errorf("got %v", err)
	}
}

// TestExample keeps the documented file true: it loads, names every setting, shows every default, and says of which there is
// no flag and no variable.
func TestExample(t *testing.T) {
	const path = "../../../docs/innkeeper.yaml"
	cfg, err := Load(path, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := Default()
	want.Apps = cfg.Apps
	if !reflect.DeepEqual(cfg, want) {
		t.Errorf("the example sets something else than the defaults:\ngot  %+v\nwant %+v", cfg, want)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, known := range knownPaths() {
		if _, leaf := splitPath(known); !strings.Contains(string(text), leaf+":") {
			t.Errorf("%s is not in the example", known)
		}
	}
	shown := koanf.New(".")
	if err := shown.Load(rawbytes(text), &filling{skipGenerated: true}); err != nil {
		t.Fatal(err)
	}
	settings := map[string]bool{"apps": true, "admin.access": true, "limits.new_apps": true, "limits.plans": true, "tracing.headers": true} // but for which, the file says
	if !strings.Contains(string(text), `Each setting but "apps", "admin.access", "limits.new_apps", "limits.plans" and "tracing.headers"`) {
		t.Error("the example does not say what is set in the file only")
	}
	for _, s := range Settings() {
		settings[s.Path] = true
		if s.Default != "" && !shown.Exists(s.Path) {
			t.Errorf("the example does not show that %s is %s by default", s.Path, s.Default)
		}
	}
	walk(reflect.ValueOf(Default()), "", func(path string, _ reflect.StructField, _ reflect.Value) {
		if !settings[path] {
			t.Errorf("%s is set in the file only", path)
		}
	})
}

// rawbytes is a koanf.Provider of a file that was read.
type rawbytes []byte

func (b rawbytes) ReadBytes() ([]byte, error)    { return b, nil }
func (b rawbytes) Read() (map[string]any, error) { return nil, errors.ErrUnsupported }

func TestSummaryKeepsSecrets(t *testing.T) {
	text := load(t, `
apps:
- id: demo
  keys: [{key: 'demo.root:geheim'}]
  rules: [{id: r, source: channel.state, target: {url: 'http://me:geheim@h/e', headers: {Authorization: geheim}, secrets: [geheimgeheimgeheim]}}]
`).Summary()
	if strings.Contains(text, "geheim") {
		t.Errorf("the summary gives a secret away:\n%s", text)
	}
	for _, part := range []string{"node.listen ", "(default)", "key demo.root:***", "channel.state of all channels", "8 lanes, batches of 100, linger 5ms, signed"} {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func TestDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"a", "", 1}, {"listn", "listen", 1}, {"lisetn", "listen", 1}, {"abc", "xyz", 3}, {"join", "joins", 1}} {
		if got := distance(c.a, c.b); got != c.want {
			t.Errorf("distance(%q, %q) = %d, want %d", c.a, c.b, got, c.want)
		}
		if got := distance(c.b, c.a); got != c.want {
			t.Errorf("distance(%q, %q) = %d, want %d", c.b, c.a, got, c.want)
		}
	}
}

// Programs written for the first release set all channel settings but this one.
func TestCodeWithoutPerConnection(t *testing.T) {
	cfg := Default()
	cfg.Apps = []App{{ID: "demo", Keys: []Key{{Key: "demo.root:secret", Capability: map[string][]string{"*": {"*"}}}}}}
	cfg.Channels.PerConnection = 0
	if err := cfg.Validate(); err != nil {
		t.Error(err)
	}
	if got, err := Override(cfg, nil, nil); err != nil || got.Channels.PerConnection != Default().Channels.PerConnection {
		t.Errorf("got %d channels, %v", got.Channels.PerConnection, err)
	}
}
