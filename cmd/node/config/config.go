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
	Auth        Auth        `koanf:"auth"`
	Admin       Admin       `koanf:"admin"`
	Limits      Limits      `koanf:"limits"`
	Meter       Meter       `koanf:"meter"`
	Tracing     Tracing     `koanf:"tracing"`
	Cluster     Cluster     `koanf:"cluster"`
	Log         Log         `koanf:"log"`
}

// Node is where this process lives and listens.
type Node struct {
	Name            string    `koanf:"name" help:"Name of this node for people, on the dashboard and in the status of the cluster. Default: the host's name." example:"fra-1"`
	DataDir         string    `koanf:"data_dir" help:"Directory of the node's identity and its partition log. One node, one directory, on a disk that survives restarts."`
	Listen          string    `koanf:"listen" help:"Address for clients: WebSocket and REST."`
	AdminListen     string    `koanf:"admin_listen" help:"Address for health, metrics, the dashboard and the admin API."`
	TLS             ListenTLS `koanf:"tls"`
	AdminTLS        AdminTLS  `koanf:"admin_tls"`
	TrustedProxies  []string  `koanf:"trusted_proxies" help:"IP addresses and ranges of proxies whose word for a client's address is taken: X-Forwarded-For, Forwarded or the PROXY protocol." example:"[\"10.0.0.7\", \"fd00::/8\"]"`
	ClusterListen   string    `koanf:"cluster_listen" help:"Address for the other nodes: Raft and links."`
	GossipListen    string    `koanf:"gossip_listen" help:"Address for gossip, TCP and UDP."`
	Join            []string  `koanf:"join" help:"Gossip addresses of nodes to join; this node's own may be among them." example:"[\"10.0.0.1:7910\", \"10.0.0.2:7910\"]"`
	BootstrapExpect int       `koanf:"bootstrap_expect" help:"Nodes that found a new cluster together; 0 only joins. Default: 1 when join names no other node, else 0." example:"3"`
	OrderedStart    bool      `koanf:"ordered_start" help:"Report ready on /readyz while the nodes that this one needs have not been started: for a StatefulSet with podManagementPolicy OrderedReady."`
	// How a node stops.
	DrainTimeout time.Duration `koanf:"drain_timeout" help:"How long a stopping node may take to hand its partitions to other nodes; 0s leaves them to be taken over."`
	DrainSpread  time.Duration `koanf:"drain_spread" help:"A stopping node disconnects its clients spread over this time."`
	// What other nodes are told instead of the listen addresses; needed when those are 0.0.0.0.
	ClusterAdvertise string `koanf:"cluster_advertise" help:"Address that other nodes use instead of cluster_listen; needed when that is 0.0.0.0 or behind NAT." example:"10.0.0.1:7900"`
	GossipAdvertise  string `koanf:"gossip_advertise" help:"Address that other nodes use instead of gossip_listen; needed when that is 0.0.0.0 or behind NAT." example:"10.0.0.1:7910"`
}

// ListenTLS has the client listener speak TLS. Files are PEM, and are read again when they change.
type ListenTLS struct {
	CertFile string `koanf:"cert_file" help:"Serve clients over TLS (https, wss) with this certificate: a PEM file, the server's own certificate first. Read again when it changes." example:"/etc/innkeeper/tls/tls.crt" reload:"files"`
	KeyFile  string `koanf:"key_file" help:"Private key of node.tls.cert_file." example:"/etc/innkeeper/tls/tls.key" reload:"files"`
	ACME     ACME   `koanf:"acme"`
}

// ACME has the cluster obtain the certificates of the client listener itself.
type ACME struct {
	Domains []string `koanf:"domains" help:"Serve clients over TLS with certificates for these domains, which the cluster obtains and renews by ACME. Other names are served with node.tls.cert_file, if it is set." example:"[innkeeper.example.com]"`
	Email   string   `koanf:"email" help:"Address at which the certificate authority reaches you; optional." example:"admin@example.com"`
	CA      string   `koanf:"ca" help:"ACME directory of the certificate authority. Default: that of Let's Encrypt, to whose terms of service you agree." example:"https://acme-v02.api.letsencrypt.org/directory"`
	CAFile  string   `koanf:"ca_file" help:"Trust these authorities for the connection to node.tls.acme.ca, a PEM file; for a CA of your own." example:"/etc/innkeeper/ca.crt"`
}

// AdminTLS is the same for the admin listener.
type AdminTLS struct {
	CertFile     string `koanf:"cert_file" help:"Serve the admin address over TLS with this certificate, as node.tls.cert_file does for clients." example:"admin.crt" reload:"files"`
	KeyFile      string `koanf:"key_file" help:"Private key of node.admin_tls.cert_file." example:"admin.key" reload:"files"`
	ClientCAFile string `koanf:"client_ca_file" help:"Admit only clients with a certificate of one of these authorities; /healthz and /readyz stay open." example:"operators.crt" reload:"files"`
}

// App is one application: its keys, namespaces and rules.
type App struct {
	ID      string `koanf:"id" help:"Id of the app: 1 to 64 letters, digits, - or _. It begins the names of its keys." example:"demo" reload:"yes"`
	Account string `koanf:"account" help:"Apps of one account are metered and limited together. Default: default." example:"acme" reload:"yes"`
	// Lifecycle has the log know when channels open and close, for [meta]channel.lifecycle. A rule with the source
	// channel.lifecycle does it too.
	Lifecycle  bool        `koanf:"lifecycle" help:"Record when channels open and close, for clients of [meta]channel.lifecycle. A rule with the source channel.lifecycle turns it on as well." reload:"yes"`
	Keys       []Key       `koanf:"keys"`
	Issuers    []Issuer    `koanf:"issuers"`
	Namespaces []Namespace `koanf:"namespaces"`
	Rules      []Rule      `koanf:"rules"`
}

// Key is "appId.keyId:secret" and what it may do: resource → operations. Without a capability it may do everything on
// all ordinary channels: {"*": ["*"]}.
type Key struct {
	Key        string              `koanf:"key" help:"appId.keyId:secret. The secret has no colon, dot or white space." example:"\"demo.root:change-me\"" reload:"yes"`
	Capability map[string][]string `koanf:"capability" help:"Which operations are allowed on which channels: \"*\" is all ordinary channels, \"[*]*\" all. Default: everything on all ordinary channels." example:"{\"chat:*\": [subscribe, publish]}" reload:"yes"`
	// Tokens of a key with RevocableTokens can be revoked before they end, and live for an hour at most.
	RevocableTokens bool `koanf:"revocable_tokens" help:"Tokens of this key can be revoked, and live for an hour at most." reload:"yes"`
}

// Issuer signs JWTs for clients with a private key of its own: an identity provider, such as Auth0, Keycloak or Amazon Cognito, or
// a backend of the app. Its public keys come from KeysFile, from JWKSURL, or from the address in the issuer's discovery document.
type Issuer struct {
	Issuer   string `koanf:"issuer" help:"Claim iss of the tokens, exactly." example:"https://example.eu.auth0.com/" reload:"yes"`
	Audience string `koanf:"audience" help:"Value that the claim aud of the tokens must hold." example:"https://chat.example.com" reload:"yes"`
	Key      string `koanf:"key" help:"Id of a key of the app: it bounds what the tokens may do, and revoking it revokes them." example:"reader" reload:"yes"`
	JWKSURL  string `koanf:"jwks_url" help:"Address of the issuer's public keys. Default: the one that its discovery document names." example:"https://example.eu.auth0.com/.well-known/jwks.json" reload:"yes"`
	KeysFile string `koanf:"keys_file" help:"File with the issuer's public keys, a JWK Set or PEM, instead of an address." example:"issuer.pem" reload:"yes"`
	// The claims with clientId and capability. Tokens must have them then.
	ClientIDClaim   string `koanf:"client_id_claim" help:"Claim with the clientId, which every token must have then. Default: x-ably-clientId, else sub." example:"email" reload:"yes"`
	CapabilityClaim string `koanf:"capability_claim" help:"Claim with the capability, which every token must have then. Default: x-ably-capability, else all that the key may do." example:"https://chat.example.com/capability" reload:"yes"`
	TLS             TLS    `koanf:"tls"` // for https
}

// Namespace sets what differs for channels whose name starts with "ID:". Nil or "" means the general setting.
type Namespace struct {
	ID           string         `koanf:"id" help:"Part of a channel's name before the first colon; what follows applies to these channels." example:"chat" reload:"yes"`
	VacatedDelay *time.Duration `koanf:"vacated_delay" help:"Instead of state_events.vacated_delay." example:"2s" reload:"yes"`
	OccupiedBy   string         `koanf:"occupied_by" help:"What makes a channel occupied: subscribers (attachments that may subscribe) or connections (any attachment). Default: subscribers." example:"connections" reload:"yes"`
	// PresenceMembers is how many members a channel has at most.
	PresenceMembers *int `koanf:"presence_members" help:"Instead of channels.presence_members." example:"1000" reload:"yes"`
	// MutableMessages lets messages be updated, deleted, appended to and annotated.
	MutableMessages bool `koanf:"mutable_messages" help:"Let messages be updated, deleted, appended to and annotated while they are kept (channels.retention, persist)." reload:"yes"`
	// Persist keeps messages on disk as well.
	Persist         *time.Duration `koanf:"persist" help:"Keep messages on disk for this long, so that they survive a stop of all nodes. Default: in memory only, for channels.retention." example:"72h" reload:"yes"`
	PersistMessages *int           `koanf:"persist_messages" help:"Keep the last publishes of each channel on disk, about so many. With persist, whichever is less." example:"10000" reload:"yes"`
	PersistBytes    *int           `koanf:"persist_bytes" help:"Keep the last publishes of each channel on disk, about so many bytes. With persist, whichever is less." example:"104857600" reload:"yes"`
	PersistLast     *time.Duration `koanf:"persist_last" help:"Keep the newest message of each channel on disk for this long, whatever the other bounds say." example:"8760h" reload:"yes"`
}

// Rule sends events to a target.
type Rule struct {
	ID       string `koanf:"id" help:"Id of the rule. Its position in the events belongs to it, so a renamed rule is a new one." example:"state" reload:"yes"`
	Source   string `koanf:"source" help:"channel.state, channel.lifecycle, channel.message, channel.presence, channel.occupancy or limits." example:"channel.state" reload:"yes"`
	Channels string `koanf:"channels" help:"Regular expression (RE2) that the channel's name has to match, or {glob: \"chat:*\"}, which means what \"chat:*\" means in a capability. Default: all channels." example:"\"^chat:\"" reload:"yes"`
	Target   Target `koanf:"target"`
}

// Target is where a rule's events go. Nil means the default, and so does "".
type Target struct {
	URL    string `koanf:"url" help:"Where the events go: http://, https://, or grpc://host:port and grpcs://host:port for Centrifugo's proxy protocol." example:"http://127.0.0.1:9000/events" reload:"yes"`
	Format string `koanf:"format" help:"innkeeper, centrifugo or ably. Default: innkeeper; over gRPC centrifugo." example:"innkeeper" reload:"yes"`
	// With the format ably: one request for many events (batched, the default), or for each one, in an envelope or not.
	Mode       string            `koanf:"mode" help:"With the format ably: batched (many events a request), single (one, in an envelope) or plain (one, without). Default: batched." example:"single" reload:"yes"`
	Encoding   string            `koanf:"encoding" help:"With the format ably: json or msgpack. Default: json." example:"msgpack" reload:"yes"`
	SigningKey string            `koanf:"signing_key" help:"With the format ably: id of the app's key that signs requests. Default: none." example:"root" reload:"yes"`
	Headers    map[string]string `koanf:"headers" help:"Headers of every request; metadata over gRPC." example:"{Authorization: \"Bearer abc\"}" reload:"yes"`
	Secrets    []string          `koanf:"secrets" help:"Sign HTTP requests after Standard Webhooks, once with each secret, so that one can replace another." example:"[whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw]" reload:"yes"`
	Timeout    *time.Duration    `koanf:"timeout" help:"Longest wait for an answer, at most 30s. Default: 3s." example:"5s" reload:"yes"`
	Lanes      *int              `koanf:"lanes" help:"Requests in flight at once, 1 to 256. Events of one channel stay in order; with 1 all events do. Default: 8." example:"1" reload:"yes"`
	BatchSize  *int              `koanf:"batch_size" help:"Most events in one request, 1 to 1000. Default: 100." example:"500" reload:"yes"`
	Linger     *time.Duration    `koanf:"linger" help:"How long the first event of a request waits for others, at most 10s. Default: 5ms." example:"50ms" reload:"yes"`
	TLS        TLS               `koanf:"tls"` // for https and grpcs
}

// TLS says whom to trust and who to be. Files are PEM and are read when the node starts or reloads; CertFile and KeyFile for each
// connection.
type TLS struct {
	CAFile             string `koanf:"ca_file" help:"Authorities to trust, a PEM file. Default: those of the system." example:"ca.pem" reload:"yes"`
	CertFile           string `koanf:"cert_file" help:"Certificate that this node presents, a PEM file." example:"client.pem" reload:"yes"`
	KeyFile            string `koanf:"key_file" help:"Private key of cert_file." example:"client.key" reload:"yes"`
	ServerName         string `koanf:"server_name" help:"Name that the server's certificate must have. Default: the host of the URL." example:"target.example" reload:"yes"`
	InsecureSkipVerify bool   `koanf:"insecure_skip_verify" help:"Accept any certificate. For tests only." reload:"yes"`
}

// StateEvents sets when occupied and vacated are said.
type StateEvents struct {
	VacatedDelay time.Duration `koanf:"vacated_delay" help:"How long a channel stays occupied after its last subscriber left. A return within it causes no event." reload:"yes"`
	RestartGrace time.Duration `koanf:"restart_grace" help:"The same after a stop or an outage of the whole cluster, for clients to return."`
	Retention    int           `koanf:"retention" help:"State events kept for GET /events and for targets that lag."`
	// Bounds of what is kept while a sink is behind. Beyond them events are folded for it.
	RetentionMax      int           `koanf:"retention_max" help:"Hard cap on state events, even while a target lags."`
	RetentionMaxBytes int           `koanf:"retention_max_bytes" help:"Hard cap on the memory of state events, even while a target lags."`
	RetentionAge      time.Duration `koanf:"retention_age" help:"Drop older state events, even while a target lags; 0s keeps them."`
}

// Channels sets the life of channels.
type Channels struct {
	IdleClose         time.Duration `koanf:"idle_close" help:"How long a channel without attachments stays open after its last use." reload:"yes"`
	OccupancyInterval time.Duration `koanf:"occupancy_interval" help:"Shortest time between occupancy events that do not cross zero, at most 15s."`
	PresenceMembers   int           `koanf:"presence_members" help:"Most members of a channel's presence set." reload:"yes"`
	PerConnection     int           `koanf:"per_connection" help:"Most channels that one connection may attach to."`
	Retention         time.Duration `koanf:"retention" help:"How long messages are kept for clients that reconnect, rewind and history, at most 1h; 0s keeps none."`
	Replicas          *int          `koanf:"replicas" help:"Other nodes that have each message before it is acknowledged, 0 to 4: so many may die at once."`
	PersistAppBytes   int           `koanf:"persist_app_bytes" help:"Most bytes, before compression, that stored messages of one app take on a node's disk. More are refused; 0 is no limit." reload:"yes"`
	PersistWait       time.Duration `koanf:"persist_wait" help:"How long channels with persist wait for nodes that alone have their stored messages; then they go on without. 0s waits until the nodes are back or removed." reload:"yes"`
}

// Auth sets who may do what beyond the apps of the configuration.
type Auth struct {
	AppsAPI bool `koanf:"apps_api" help:"Let anybody create apps with POST /apps, as test suites of SDKs do. Not for production."`
}

// Admin sets who may use the admin API.
type Admin struct {
	Tokens []string `koanf:"tokens" help:"Bearer tokens for the control API and for everything on the admin address that changes something. Without any, only this machine may use the control API." example:"[a-long-secret]" reload:"yes"`
	// Access are tokens with a name and a role; those of Tokens have the role admin.
	Access    []AdminAccess `koanf:"access" reload:"yes"`
	Anonymous string        `koanf:"anonymous" help:"What the admin address shows without a token: viewer (all but secrets), metrics (health and metrics) or none (health)." reload:"yes"`
	OIDC      AdminOIDC     `koanf:"oidc"`
}

// AdminOIDC has people sign in to the dashboard at an identity provider.
type AdminOIDC struct {
	Issuer       string   `koanf:"issuer" help:"Identity provider at which people sign in to the dashboard with OpenID Connect, as it names itself." example:"https://login.example.com/realms/ops" reload:"yes"`
	ClientID     string   `koanf:"client_id" help:"Id of the dashboard at the identity provider." example:"innkeeper" reload:"yes"`
	ClientSecret string   `koanf:"client_secret" help:"Secret of admin.oidc.client_id." example:"${file:/etc/innkeeper/oidc.secret}" reload:"yes"`
	URL          string   `koanf:"url" help:"Admin address as browsers reach it. The identity provider must allow URL/signed-on as a redirect URI." example:"https://ops.example.com/innkeeper" reload:"yes"`
	Claim        string   `koanf:"claim" help:"Claim of the identity token that says who may read the dashboard, such as groups or email." example:"groups" reload:"yes"`
	Values       []string `koanf:"values" help:"Values of admin.oidc.claim, one of which a person needs." example:"[sre]" reload:"yes"`
	Scopes       []string `koanf:"scopes" help:"Scopes to request in addition to openid. By default these are profile, email, and the scope named like admin.oidc.claim if the provider offers it." example:"[profile, email, groups]" reload:"yes"`
}

// AdminAccess is a token for the admin address.
type AdminAccess struct {
	Name  string `koanf:"name" help:"Name of the token in the audit log." example:"grafana" reload:"yes"`
	Role  string `koanf:"role" help:"viewer reads all but secrets, operator also moves leadership and nodes, admin does everything." example:"viewer" reload:"yes"`
	Token string `koanf:"token" help:"The token, sent as Authorization: Bearer TOKEN." example:"${file:/etc/innkeeper/grafana.token}" reload:"yes"`
}

// String leaves out the token.
func (a AdminAccess) String() string { return a.Name + " (" + a.Role + ")" }

// Limits sets what apps may have and do, beyond what the control API sets while the cluster runs.
type Limits struct {
	// NewApps are those of an app that is made while the cluster runs: name → soft and hard, as in the control API. They are
	// written to the log when the app is made, and are changed there.
	NewApps map[string]map[string]int `koanf:"new_apps" help:"Limits of apps that are created while the cluster runs, by the names of the control API. Existing apps keep theirs." example:"{channels: {soft: 8000, hard: 10000}, messageSize: {hard: 16KB}}" reload:"yes"`
	// Of each client address, as node.trusted_proxies lets it be known.
	AddressConnections int `koanf:"address_connections" help:"Connections per second that one client address may open on a node, ten times as many at once; 0 is no limit." reload:"yes"`
	AddressRequests    int `koanf:"address_requests" help:"REST requests per second that one client address may send to a node, ten times as many at once; 0 is no limit." reload:"yes"`
}

// Meter sets for how long is kept what was measured.
type Meter struct {
	Minutes time.Duration `koanf:"minutes" help:"How long figures of minutes are kept."`
	Hours   time.Duration `koanf:"hours" help:"How long figures of hours are kept."`
	Days    time.Duration `koanf:"days" help:"How long figures of days are kept."`
	Months  time.Duration `koanf:"months" help:"How long figures of months are kept; the longest."`
}

// Tracing sends traces of publishes and state events to an OpenTelemetry collector. Nil and "" mean the standard variables of OpenTelemetry,
// then the default.
type Tracing struct {
	Enabled     *bool             `koanf:"enabled" help:"Send traces of publishes and state events to an OpenTelemetry collector. Default: true if tracing.endpoint is set, else false." example:"true"`
	Endpoint    string            `koanf:"endpoint" help:"Address of the collector: OTLP over HTTP. Default: OTEL_EXPORTER_OTLP_ENDPOINT, else http://localhost:4318." example:"http://collector:4318"`
	Sample      *float64          `koanf:"sample" help:"Share of publishes and state events that are traced, 0 to 1 or a percentage; the same on all nodes. Default: as OTEL_TRACES_SAMPLER says, else 100%." example:"1%"`
	ServiceName string            `koanf:"service_name" help:"Name of this service in traces. Default: OTEL_SERVICE_NAME, else innkeeper." example:"innkeeper-eu"`
	Headers     map[string]string `koanf:"headers" help:"Headers of each request to the collector. Default: OTEL_EXPORTER_OTLP_HEADERS." example:"{Authorization: \"Bearer abc\"}"`
	TLS         TracingTLS        `koanf:"tls"`
}

// TracingTLS is a TLS that changes with a restart only.
type TracingTLS struct {
	CAFile             string `koanf:"ca_file" help:"Authorities to trust for the collector, a PEM file. Default: those of the system." example:"ca.pem"`
	CertFile           string `koanf:"cert_file" help:"Certificate that this node presents to the collector, a PEM file." example:"client.pem"`
	KeyFile            string `koanf:"key_file" help:"Private key of tracing.tls.cert_file." example:"client.key"`
	ServerName         string `koanf:"server_name" help:"Name that the collector's certificate must have. Default: the host of tracing.endpoint." example:"collector.example"`
	InsecureSkipVerify bool   `koanf:"insecure_skip_verify" help:"Accept any certificate of the collector. For tests only."`
}

// Cluster sets what all nodes must agree on.
type Cluster struct {
	Partitions   int   `koanf:"partitions" help:"Partitions of the channels when the cluster is founded, a power of two from 8 to 4096. Change them later with: innkeeper cluster repartition N."`
	TrustRefused *bool `koanf:"trust_refused" help:"Take a refused connection as proof that a process is gone. Turn off behind firewalls that reject."`
	// ID, when set, must equal the cluster id in the data dir.
	ID string `koanf:"id" help:"Refuse a data directory of another cluster than this one. innkeeper cluster status shows the id." example:"9f2c41aa6f0e4d6c"`
	// Secrets close the cluster: see package cluster/secure.
	Secrets []string `koanf:"secrets" help:"Secrets that let nodes into the cluster and encrypt what they send to each other, such as from: innkeeper secret. The first is used, all are accepted; plaintext among them also admits nodes without one." example:"[\"${file:/etc/innkeeper/cluster.secret}\"]" reload:"yes"`
}

// Log sets what the node says about itself.
type Log struct {
	Level  string `koanf:"level" help:"Lowest level of log lines: debug, info, warn or error." reload:"yes"`
	Format string `koanf:"format" help:"Form of log lines: text or json."`
}
