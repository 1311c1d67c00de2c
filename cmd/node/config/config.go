package config

import "time"

// Config is the whole configuration of one node. Keys are the YAML names; a flag or variable has the same path.
// The tags help and example are the text of the flag and of docs/reference/configuration.md. reload says whether a change takes effect
// while the node runs: "yes", "files" for other files in place of those there were, or not at all.
type Config struct {
	Node        Node        `koanf:"node"`
	Apps        []App       `koanf:"apps" reload:"yes"`
	StateEvents StateEvents `koanf:"state_events"`
	Channels    Channels    `koanf:"channels"`
	WebSocket   WebSocket   `koanf:"websocket"`
	Auth        Auth        `koanf:"auth"`
	Admin       Admin       `koanf:"admin"`
	Limits      Limits      `koanf:"limits"`
	Meter       Meter       `koanf:"meter"`
	Tracing     Tracing     `koanf:"tracing"`
	Outbound    Outbound    `koanf:"outbound"`
	Cluster     Cluster     `koanf:"cluster"`
	Log         Log         `koanf:"log"`
}

// Node is where this process lives and listens.
type Node struct {
	Name            string    `koanf:"name" help:"Display name of this node in the dashboard and in the cluster status. Default: the host name." example:"fra-1"`
	Zone            string    `koanf:"zone" help:"Availability zone or rack of this node. Replicas and voters are spread across zones, so that the cluster survives the loss of one." example:"eu-west-1a"`
	Region          string    `koanf:"region" help:"Region of this node, in a cluster that spans regions. Requires node.zone." example:"eu-west-1"`
	Role            string    `koanf:"role" help:"core or gateway. A gateway node only holds client connections. It needs node.join, and ignores data_dir, bootstrap_expect and its own gossip addresses. Default: core." example:"gateway"`
	DataDir         string    `koanf:"data_dir" help:"Directory for the node's identity, partition log and stored messages. Each node needs its own directory on a persistent disk."`
	Listen          string    `koanf:"listen" help:"Address of the client listener, for WebSocket and REST."`
	ExtraListen     []string  `koanf:"extra_listen" help:"Further addresses of the client listener. One that cannot be opened causes a warning." example:"[\"0.0.0.0:6001\"]"`
	AutoConfigure   bool      `koanf:"auto_configure" help:"Also serve clients on the port in the variable PORT, and use the settings of a Centrifugo or soketi container that this node replaces. The container image's file enables it."`
	AdminListen     string    `koanf:"admin_listen" help:"Address of the admin listener, for health checks, metrics, the dashboard and the admin API."`
	TLS             ListenTLS `koanf:"tls"`
	AdminTLS        AdminTLS  `koanf:"admin_tls"`
	TrustedProxies  []string  `koanf:"trusted_proxies" help:"IP addresses and ranges of proxies that may report client addresses through X-Forwarded-For, Forwarded or the PROXY protocol." example:"[\"10.0.0.7\", \"fd00::/8\"]"`
	ClusterListen   string    `koanf:"cluster_listen" help:"Address for Raft and message traffic between nodes (TCP)."`
	GossipListen    string    `koanf:"gossip_listen" help:"Address for gossip between nodes (TCP and UDP)."`
	Join            []string  `koanf:"join" help:"Gossip addresses of the nodes to join. The list may include this node." example:"[\"10.0.0.1:7910\", \"10.0.0.2:7910\"]"`
	BootstrapExpect int       `koanf:"bootstrap_expect" help:"Number of nodes that bootstrap a new cluster together. With 0, the node only joins an existing cluster. Default: 1 if join lists no other node, otherwise 0." example:"3"`
	OrderedStart    bool      `koanf:"ordered_start" help:"Report ready on /readyz while waiting for enough nodes to form a quorum. Intended for a StatefulSet with podManagementPolicy OrderedReady."`
	// For proxies that report clients in a header of their own.
	ClientAddressHeader string `koanf:"client_address_header" help:"Header in which trusted proxies report the client's address, instead of X-Forwarded-For and Forwarded. If node.trusted_proxies is empty, all private addresses are then trusted." example:"Fly-Client-IP"`
	// How a node stops.
	DrainTimeout time.Duration `koanf:"drain_timeout" help:"Maximum time that a stopping node spends handing over its partitions. Raising it also extends the wait for other nodes to copy messages that only this node has. With 0s, other nodes take over after it exits."`
	DrainSpread  time.Duration `koanf:"drain_spread" help:"Period over which a stopping node disconnects its clients, at an even rate."`
	// For clients that cannot answer pings.
	StreamLifetime        time.Duration `koanf:"stream_lifetime" help:"Close each event stream after about this time, so that only clients that are still there resume it. With 0s, only proxied_stream_lifetime applies."`
	ProxiedStreamLifetime time.Duration `koanf:"proxied_stream_lifetime" help:"Lifetime of the requests to /sse and /event-stream that come through a proxy, if stream_lifetime is 0s. 0s means no limit."`
	// What other nodes are told instead of the listen addresses; needed when those are 0.0.0.0.
	ClusterAdvertise string `koanf:"cluster_advertise" help:"Address that other nodes use to reach cluster_listen. Required if that is 0.0.0.0 or behind NAT." example:"10.0.0.1:7900"`
	GossipAdvertise  string `koanf:"gossip_advertise" help:"Address that other nodes use to reach gossip_listen. Required if that is 0.0.0.0 or behind NAT." example:"10.0.0.1:7910"`

	Centrifugo CentrifugoListeners `koanf:"centrifugo"`
}

// ListenTLS has the client listener speak TLS. Files are PEM, and are read again when they change.
type ListenTLS struct {
	CertFile string `koanf:"cert_file" help:"PEM certificate chain that enables TLS on the client listener, with the server certificate first. It is reloaded when it changes." example:"/etc/innkeeper/tls/tls.crt" reload:"files"`
	KeyFile  string `koanf:"key_file" help:"Private key for node.tls.cert_file." example:"/etc/innkeeper/tls/tls.key" reload:"files"`
	ACME     ACME   `koanf:"acme"`
}

// ACME has the cluster obtain the certificates of the client listener itself.
type ACME struct {
	Domains []string `koanf:"domains" help:"Domains for which the cluster obtains and renews certificates through ACME. Other names use node.tls.cert_file, if it is set." example:"[innkeeper.example.com]"`
	Email   string   `koanf:"email" help:"Optional contact address for the certificate authority." example:"admin@example.com"`
	CA      string   `koanf:"ca" help:"URL of the ACME directory. By using it, you agree to the authority's terms of service. Default: Let's Encrypt." example:"https://acme-v02.api.letsencrypt.org/directory"`
	CAFile  string   `koanf:"ca_file" help:"PEM file with the CA certificates that verify node.tls.acme.ca, for a private CA." example:"/etc/innkeeper/ca.crt"`
}

// AdminTLS is the same for the admin listener.
type AdminTLS struct {
	CertFile     string `koanf:"cert_file" help:"PEM certificate chain that enables TLS on the admin listener." example:"admin.crt" reload:"files"`
	KeyFile      string `koanf:"key_file" help:"Private key for node.admin_tls.cert_file." example:"admin.key" reload:"files"`
	ClientCAFile string `koanf:"client_ca_file" help:"Require a client certificate from one of the CAs in this PEM file. /healthz and /readyz are exempt." example:"operators.crt" reload:"files"`
}

// App is one application: its keys, namespaces and rules.
type App struct {
	ID      string `koanf:"id" help:"App ID: 1 to 64 letters, digits, hyphens or underscores. It is the prefix of the app's keys." example:"demo" reload:"yes"`
	Account string `koanf:"account" help:"Account that the app belongs to. The apps of an account share limits and usage statistics. Default: default." example:"acme" reload:"yes"`
	// Lifecycle has the log know when channels open and close, for [meta]channel.lifecycle. A rule with the source
	// channel.lifecycle does it too.
	Lifecycle    bool        `koanf:"lifecycle" help:"Record when channels open and close, for subscribers of [meta]channel.lifecycle. A rule with the source channel.lifecycle also enables this." reload:"yes"`
	MemberEvents bool        `koanf:"member_events" help:"Record which users are present on each channel, for GET /members and GET /events. A rule with the source channel.members also enables this." reload:"yes"`
	Plan         string      `koanf:"plan" help:"Plan that supplies the limits which the app does not set itself: one of limits.plans, or one created with innkeeper plans create." example:"free" reload:"yes"`
	Limits       LimitSet    `koanf:"limits" help:"Limits of the app, by name. A value is the hard threshold, or a map with soft and hard. They take precedence over limits set at run time." example:"{connections: 100, messageSize: 1MB}" reload:"yes"`
	Keys         []Key       `koanf:"keys"`
	Issuers      []Issuer    `koanf:"issuers"`
	Namespaces   []Namespace `koanf:"namespaces"`
	Rules        []Rule      `koanf:"rules"`
	Outboxes     []Outbox    `koanf:"outboxes"`

	Pusher     *Pusher        `koanf:"pusher"`
	Centrifugo map[string]any `koanf:"centrifugo" help:"Serve the app to Centrifugo clients and backends. The keys are those of Centrifugo v6, plus hosts and path_prefix, which select the app. innkeeper config import centrifugo writes this section." example:"{http_api: {key: \"${CENTRIFUGO_SECRET}\"}, client: {token: {hmac_secret_key: \"${CENTRIFUGO_SECRET}\"}}}" reload:"yes"`
}

// Key is "appId.keyId:secret" and what it may do: resource → operations. Without a capability it may do everything on
// all ordinary channels: {"*": ["*"]}.
type Key struct {
	Key        string              `koanf:"key" help:"API key in the form appId.keyId:secret. The secret must not contain colons, dots or whitespace." example:"\"demo.root:${ROOT_SECRET}\"" reload:"yes"`
	Capability map[string][]string `koanf:"capability" help:"Allowed operations by channel. \"*\" matches all ordinary channels, and \"[*]*\" also matches metachannels. Default: all operations on all ordinary channels." example:"{\"chat:*\": [subscribe, publish]}" reload:"yes"`
	// Tokens of a key with RevocableTokens can be revoked before they end, and live for an hour at most.
	RevocableTokens bool `koanf:"revocable_tokens" help:"Allow this key's tokens to be revoked. This limits their lifetime to one hour." reload:"yes"`
	Passive         bool `koanf:"passive" help:"Clients of this key and of its tokens receive messages without occupying channels. Use it for workers and agents." reload:"yes"`
}

// Issuer signs JWTs for clients with a private key of its own: an identity provider, such as Auth0, Keycloak or Amazon Cognito, or
// a backend of the app. Its public keys come from KeysFile, from JWKSURL, or from the address in the issuer's discovery document.
type Issuer struct {
	Issuer   string `koanf:"issuer" help:"Exact value of the tokens' iss claim." example:"https://example.eu.auth0.com/" reload:"yes"`
	Audience string `koanf:"audience" help:"Value that the tokens' aud claim must contain." example:"https://chat.example.com" reload:"yes"`
	Key      string `koanf:"key" help:"ID of one of the app's keys. Its capability limits the tokens, and revoking the key revokes them." example:"reader" reload:"yes"`
	JWKSURL  string `koanf:"jwks_url" help:"URL of the issuer's public keys. Default: the URL in the issuer's discovery document." example:"https://example.eu.auth0.com/.well-known/jwks.json" reload:"yes"`
	KeysFile string `koanf:"keys_file" help:"JWK Set or PEM file with the issuer's public keys, as an alternative to a URL." example:"issuer.pem" reload:"yes"`
	// The claims with clientId and capability. Tokens must have them then.
	ClientIDClaim   string `koanf:"client_id_claim" help:"Claim that contains the client ID. If this is set, tokens without the claim are rejected. Default: x-ably-clientId, or else sub." example:"email" reload:"yes"`
	CapabilityClaim string `koanf:"capability_claim" help:"Claim that contains the capability. If this is set, tokens without the claim are rejected. Default: x-ably-capability, or else the key's capability." example:"https://chat.example.com/capability" reload:"yes"`
	TLS             TLS    `koanf:"tls"` // for https
}

// Rule sends events to a target.
type Rule struct {
	ID       string `koanf:"id" help:"Rule ID. Delivery progress is stored under this ID, so renaming a rule creates a new one." example:"state" reload:"yes"`
	Source   string `koanf:"source" help:"Events to deliver: channel.state, channel.lifecycle, channel.message, channel.presence, channel.occupancy, channel.members, channel.jobs or limits. channel.before_publish makes the rule a hook that checks messages." example:"channel.state" reload:"yes"`
	Channels string `koanf:"channels" help:"Channels to include: an RE2 regular expression, or {glob: \"chat:*\"} with the same syntax as in capabilities. Default: all channels." example:"\"^chat:\"" reload:"yes"`
	Target   Target `koanf:"target"`

	BeforePublish BeforePublish `koanf:"before_publish"`
}

// Target is where a rule's events go. Nil means the default, and so does "".
type Target struct {
	URL    string `koanf:"url" help:"Endpoint that receives the events: http:// or https://, grpc:// or grpcs://, lambda://, sqs://, kinesis://, kafka://, kafkas://, nats://, natss://, amqp://, amqps:// or postgres://." example:"http://127.0.0.1:9000/events" reload:"yes"`
	Format string `koanf:"format" help:"Request format: innkeeper, cloudevents, centrifugo or ably. Default: innkeeper, or centrifugo for channel.state over gRPC." example:"innkeeper" reload:"yes"`
	// With the format ably: one request for many events (batched, the default), or for each one, in an envelope or not.
	Mode       string            `koanf:"mode" help:"For the ably format: batched (several events per request), single (one event in an envelope) or plain (only the payload). Default: batched." example:"single" reload:"yes"`
	Encoding   string            `koanf:"encoding" help:"For the ably format: json or msgpack. Default: json." example:"msgpack" reload:"yes"`
	SigningKey string            `koanf:"signing_key" help:"For the ably format: ID of the app's key that signs requests. Default: none." example:"root" reload:"yes"`
	Headers    map[string]string `koanf:"headers" help:"Headers to add to every request. They are sent as metadata over gRPC." example:"{Authorization: \"Bearer abc\"}" reload:"yes"`
	Secrets    []string          `koanf:"secrets" help:"Secrets for Standard Webhooks signatures. Requests are signed with each one, which allows rotation." example:"[whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw]" reload:"yes"`
	Timeout    *time.Duration    `koanf:"timeout" help:"Expected response time, at most 30s. Slower responses make requests smaller. HTTP, gRPC and Lambda deliveries stay open for 30s to 60s; for hooks and other targets, this is a hard limit. Default: 3s." example:"5s" reload:"yes"`
	Lanes      *int              `koanf:"lanes" help:"Maximum number of concurrent requests, 1 to 256, not counting overdue ones. Each channel's events stay in order. With 1, all events do. Default: 8." example:"1" reload:"yes"`
	BatchSize  *int              `koanf:"batch_size" help:"Maximum number of events per request, 1 to 1000. Batches start small, and grow while the target responds in time. Default: 100, or 1000 for PostgreSQL." example:"500" reload:"yes"`
	Linger     *time.Duration    `koanf:"linger" help:"How long to wait for more events before sending a batch, at most 10s. At the default, only message, presence and occupancy rules wait. Default: 5ms." example:"50ms" reload:"yes"`
	TLS        TLS               `koanf:"tls"` // for encrypted connections

	Username   string         `koanf:"username" help:"User name for Kafka, NATS, AMQP or PostgreSQL, unless the URL has one." example:"innkeeper" reload:"yes"`
	Password   string         `koanf:"password" help:"Password for the user name, unless the URL has one." example:"${file:/etc/innkeeper/target.secret}" reload:"yes"`
	RoutingKey string         `koanf:"routing_key" help:"Template for the Kafka key, Kinesis partition key, AMQP routing key or the end of the NATS subject. Default: #{channelName}." example:"\"#{event.type}.#{channelName}\"" reload:"yes"`
	AWS        TargetAWS      `koanf:"aws"`
	Kafka      TargetKafka    `koanf:"kafka"`
	NATS       TargetNATS     `koanf:"nats"`
	AMQP       TargetAMQP     `koanf:"amqp"`
	Postgres   TargetPostgres `koanf:"postgres"`
}

// TLS says whom to trust and who to be. Files are PEM and are read when the node starts or reloads; CertFile and KeyFile for each
// connection.
type TLS struct {
	CAFile             string `koanf:"ca_file" help:"PEM file with the CA certificates to trust. Default: the system's CAs." example:"ca.pem" reload:"yes"`
	CertFile           string `koanf:"cert_file" help:"PEM client certificate that this node presents." example:"client.pem" reload:"yes"`
	KeyFile            string `koanf:"key_file" help:"Private key for cert_file." example:"client.key" reload:"yes"`
	ServerName         string `koanf:"server_name" help:"Name to verify in the server's certificate. Default: the host in the URL." example:"target.example" reload:"yes"`
	InsecureSkipVerify bool   `koanf:"insecure_skip_verify" help:"Skip certificate verification. Use this only for tests." reload:"yes"`
}

// StateEvents sets when occupied and vacated are said.
type StateEvents struct {
	VacatedDelay   time.Duration  `koanf:"vacated_delay" help:"How long a channel stays occupied after its last subscriber leaves. A subscriber that attaches in that time causes no event." reload:"yes"`
	RestartGrace   time.Duration  `koanf:"restart_grace" help:"How long channels stay occupied after a full restart or a loss of quorum, so that clients can reconnect."`
	ReconnectGrace *time.Duration `koanf:"reconnect_grace" help:"How long channels and members wait for the clients of a node that drains, crashes or hangs. With 0s, only vacated_delay applies. Default: restart_grace." example:"2m"`
	LossGrace      time.Duration  `koanf:"loss_grace" help:"How long channels and members wait for a client whose connection breaks or goes silent, from its last sign of life. The default covers the official SDKs. With 0s, only vacated_delay applies." reload:"yes"`
	Retention      int            `koanf:"retention" help:"Number of state events retained for GET /events and for replay."`
	// Bounds of what is kept while a sink is behind. Beyond them events are folded for it.
	RetentionMax      int           `koanf:"retention_max" help:"Maximum number of state events retained while a target is behind."`
	RetentionMaxBytes int           `koanf:"retention_max_bytes" help:"Maximum memory for state events retained while a target is behind."`
	RetentionAge      time.Duration `koanf:"retention_age" help:"Maximum age of state events, even while a target is behind. 0s means no limit."`
}

// Channels sets the life of channels.
type Channels struct {
	IdleClose         time.Duration `koanf:"idle_close" help:"How long a channel without attachments stays open after its last use." reload:"yes"`
	OccupancyInterval time.Duration `koanf:"occupancy_interval" help:"Minimum time between a channel's occupancy events, at most 15s. Changes to or from zero are sent immediately."`
	PresenceMembers   int           `koanf:"presence_members" help:"Maximum number of presence members per channel." reload:"yes"`
	PerConnection     int           `koanf:"per_connection" help:"Maximum number of channels that one connection can attach to."`
	Retention         time.Duration `koanf:"retention" help:"How long messages are retained in memory for resume, rewind and history, at most 1h. 0s disables retention."`
	Replicas          *int          `koanf:"replicas" help:"Number of other nodes that must have a message before it is acknowledged, 0 to 4. Messages survive that many simultaneous node failures."`
	MinReplicas       int           `koanf:"min_replicas" help:"Number of in-sync replicas below which publishes and presence changes wait or are rejected, 0 to channels.replicas. With 0, they are acknowledged with fewer copies after a failure."`
	PersistAppBytes   int           `koanf:"persist_app_bytes" help:"Maximum uncompressed size of one app's stored messages on a node. Further messages are rejected. 0 means no limit." reload:"yes"`
	BacklogBytes      int           `koanf:"backlog_bytes" help:"Maximum uncompressed size of one app's messages that wait on a node's disk for message and presence rules. Beyond it, the oldest are dropped. 0 keeps them only in memory." reload:"yes"`
	PersistWait       time.Duration `koanf:"persist_wait" help:"How long to wait for unavailable nodes that hold the only copy of stored messages, before discarding those messages. 0s waits until the nodes return or are removed." reload:"yes"`
	EraseDelay        time.Duration `koanf:"erase_delay" help:"How long a mistake can be reverted. For this long, messages stay on disk after their limits were lowered or the clock has leaped, and a removed namespace keeps storing new ones. 0s means no delay." reload:"yes"`
}

// Auth sets who may do what beyond the apps of the configuration.
type Auth struct {
	AppsAPI bool `koanf:"apps_api" help:"Allow anyone to create apps with POST /apps, as SDK test suites do. Do not enable this in production."`
}

// Admin sets who may use the admin API.
type Admin struct {
	Tokens []string `koanf:"tokens" help:"Bearer tokens with the admin role. If no tokens are configured, the node generates one into admin.token in its data directory." example:"[\"${file:/etc/innkeeper/admin.secret}\"]" reload:"yes"`
	// Access are tokens with a name and a role; those of Tokens have the role admin.
	Access    []AdminAccess `koanf:"access" reload:"yes"`
	Anonymous string        `koanf:"anonymous" help:"What the admin listener allows without a token: none (health only), metrics (health and metrics), viewer (reading everything except secrets) or admin (everything while no tokens are configured; only on a loopback address)." reload:"yes"`
	OIDC      AdminOIDC     `koanf:"oidc"`

	OwnAccounts []string `koanf:"own_accounts" help:"Accounts besides default that are yours and not a customer's, so that their problems affect the status and the alerts. Use the same value on all nodes." example:"[acme]" reload:"yes"`
}

// AdminOIDC has people sign in to the dashboard at an identity provider.
type AdminOIDC struct {
	Issuer       string   `koanf:"issuer" help:"Issuer URL of the OpenID Connect provider for signing in to the dashboard." example:"https://login.example.com/realms/ops" reload:"yes"`
	ClientID     string   `koanf:"client_id" help:"Client ID of the dashboard at the identity provider." example:"innkeeper" reload:"yes"`
	ClientSecret string   `koanf:"client_secret" help:"Client secret for admin.oidc.client_id." example:"${file:/etc/innkeeper/oidc.secret}" reload:"yes"`
	URL          string   `koanf:"url" help:"URL at which browsers reach the admin listener. Register URL/signed-on as a redirect URI with the identity provider." example:"https://ops.example.com/innkeeper" reload:"yes"`
	Claim        string   `koanf:"claim" help:"Claim that determines who may view the dashboard, such as groups or email." example:"groups" reload:"yes"`
	Values       []string `koanf:"values" help:"A user is admitted if admin.oidc.claim contains one of these values." example:"[sre]" reload:"yes"`
	Scopes       []string `koanf:"scopes" help:"Scopes to request in addition to openid. By default these are profile, email, and the scope named like admin.oidc.claim if the provider offers it." example:"[profile, email, groups]" reload:"yes"`
}

// AdminAccess is a token for the admin address.
type AdminAccess struct {
	Name  string `koanf:"name" help:"Name of the token in the audit log." example:"grafana" reload:"yes"`
	Role  string `koanf:"role" help:"Role of the token. viewer reads everything except secrets, operator also manages nodes, and admin has full access." example:"viewer" reload:"yes"`
	Token string `koanf:"token" help:"The token, which clients send as Authorization: Bearer TOKEN." example:"${file:/etc/innkeeper/grafana.token}" reload:"yes"`
}

// String leaves out the token.
func (a AdminAccess) String() string { return a.Name + " (" + a.Role + ")" }

// Limits sets what apps may have and do, beyond what the control API sets while the cluster runs.
type Limits struct {
	// NewApps are those of an app that is made while the cluster runs: name → soft and hard, as in the control API. They are
	// written to the log when the app is made, and are changed there.
	NewApps     map[string]map[string]int `koanf:"new_apps" help:"Initial limits of apps created at run time, by limit name. Existing apps are not affected." example:"{channels: {soft: 8000, hard: 10000}, messageSize: {hard: 16KB}}" reload:"yes"`
	NewAppsPlan string                    `koanf:"new_apps_plan" help:"Plan that apps created at run time refer to. Existing apps are not affected." example:"free" reload:"yes"`
	Plans       map[string]LimitSet       `koanf:"plans" help:"Named sets of limits that apps and accounts can refer to, in the form of apps[].limits. Use the same plans on all nodes." example:"{free: {connections: 200}}" reload:"yes"`
	// Of each client address, as node.trusted_proxies lets it be known.
	AddressConnections int `koanf:"address_connections" help:"Maximum new connections per second from one IP address to one node, with bursts of ten times that. 0 means no limit." reload:"yes"`
	AddressRequests    int `koanf:"address_requests" help:"Maximum REST requests per second from one IP address to one node, with bursts of ten times that. 0 means no limit." reload:"yes"`
}

// Meter sets for how long is kept what was measured.
type Meter struct {
	Minutes time.Duration `koanf:"minutes" help:"Retention of per-minute usage statistics."`
	Hours   time.Duration `koanf:"hours" help:"Retention of hourly usage statistics."`
	Days    time.Duration `koanf:"days" help:"Retention of daily usage statistics."`
	Months  time.Duration `koanf:"months" help:"Retention of monthly usage statistics. It must be the longest of the four."`

	MemoryBytes int `koanf:"memory_bytes" help:"Memory that past usage statistics may take. Above it, they are compressed and moved to the data directory."`
}

// Tracing sends traces of publishes and state events to an OpenTelemetry collector. Nil and "" mean the standard variables of OpenTelemetry,
// then the default.
type Tracing struct {
	Enabled     *bool             `koanf:"enabled" help:"Export traces of publishes and state events to an OpenTelemetry collector. Default: true if tracing.endpoint is set, otherwise false." example:"true"`
	Endpoint    string            `koanf:"endpoint" help:"URL of the collector's OTLP/HTTP endpoint. Default: OTEL_EXPORTER_OTLP_ENDPOINT, or else http://localhost:4318." example:"http://collector:4318"`
	Sample      *float64          `koanf:"sample" help:"Fraction of publishes and state events to trace, from 0 to 1 or as a percentage. Use the same value on all nodes. Default: OTEL_TRACES_SAMPLER, or else 100%." example:"1%"`
	ServiceName string            `koanf:"service_name" help:"Service name in traces. Default: OTEL_SERVICE_NAME, or else innkeeper." example:"innkeeper-eu"`
	Headers     map[string]string `koanf:"headers" help:"Headers to add to requests to the collector. Default: OTEL_EXPORTER_OTLP_HEADERS." example:"{Authorization: \"Bearer abc\"}"`
	TLS         TracingTLS        `koanf:"tls"`
}

// TracingTLS is a TLS that changes with a restart only.
type TracingTLS struct {
	CAFile             string `koanf:"ca_file" help:"PEM file with the CA certificates that verify the collector. Default: the system's CAs." example:"ca.pem"`
	CertFile           string `koanf:"cert_file" help:"PEM client certificate that this node presents to the collector." example:"client.pem"`
	KeyFile            string `koanf:"key_file" help:"Private key for tracing.tls.cert_file." example:"client.key"`
	ServerName         string `koanf:"server_name" help:"Name to verify in the collector's certificate. Default: the host in tracing.endpoint." example:"collector.example"`
	InsecureSkipVerify bool   `koanf:"insecure_skip_verify" help:"Skip verification of the collector's certificate. Use this only for tests."`
}

// Cluster sets what all nodes must agree on.
type Cluster struct {
	Partitions      int    `koanf:"partitions" help:"Number of partitions in a new cluster, a power of two from 8 to 4096. To change it later, run innkeeper cluster repartition N."`
	TrustRefused    *bool  `koanf:"trust_refused" help:"Treat refused connections as proof that a node has crashed, for faster failover. Disable this if a firewall between nodes rejects packets instead of dropping them."`
	Relay           *bool  `koanf:"relay" help:"Relay traffic through other nodes when two nodes cannot reach each other directly."`
	Survive         string `koanf:"survive" help:"Failure that the cluster must survive: zone, or region. With region, each partition has a replica in another region, and replicated publishes wait for it. Use the same value on all nodes."`
	PreferredRegion string `koanf:"preferred_region" help:"Region that runs the leader and owns all partitions while it has a live node. Use the same value on all nodes." example:"eu-west-1"`
	FeatureLevel    int    `koanf:"feature_level" help:"Raise the cluster's feature level to this value once all nodes support it, which rules out a rollback to an older version. A new cluster starts at this level. Default: the newest level for a new cluster; an upgraded cluster keeps its level." example:"11"`
	// ID, when set, must equal the cluster id in the data dir.
	ID string `koanf:"id" help:"Expected cluster ID, as shown by innkeeper cluster status. The node refuses a data directory from any other cluster." example:"9f2c41aa6f0e4d6c"`
	// Secrets close the cluster: see package cluster/secure.
	Secrets []string `koanf:"secrets" help:"Shared secrets that authenticate nodes and encrypt their traffic. Required unless the cluster ports are on localhost. The first is used, and all are accepted. The entry plaintext also admits nodes without a secret." example:"[\"${file:/etc/innkeeper/cluster.secret}\"]" reload:"yes"`
}

// Log sets what the node says about itself.
type Log struct {
	Level  string `koanf:"level" help:"Minimum log level: debug, info, warn or error." reload:"yes"`
	Format string `koanf:"format" help:"Log format: text or json."`
}
