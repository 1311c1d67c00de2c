# Innkeeper: every setting, with its default or an example. Check a file with
#
#   innkeeper config check innkeeper.yaml
#
# and start a node with
#
#   innkeeper serve --config innkeeper.yaml
#
# Each setting but "apps", "admin.access", "limits.new_apps" and "tracing.headers" can also be given as a flag (--node.listen 0.0.0.0:8080) or as a variable
# (INNKEEPER_NODE_LISTEN=0.0.0.0:8080; lists are separated by commas). A flag beats a variable, a variable beats this
# file, this file beats the default. Durations carry a unit: 500ms, 5s, 2m, 1h, 1d. Numbers of bytes may: 512MB is 512 * 1024 * 1024.
#
# There is no setting for how many clients or messages a node accepts: it follows its limits of open files (ulimit -n) and of memory
# (control group, GOMEMLIMIT), and refuses what exceeds them (docs/sizing.md).
#
# SIGHUP has a node read this file again; docs/reference/configuration.md says which settings change without a restart.
#
# Apps belong to the whole cluster: when this file has changed, SIGHUP or a restart of one node puts its apps in force on all nodes, and so
# does "innkeeper config apply FILE", which can show first what would change (--dry-run). What a file names is changed in the file;
# everything else is changed with the control API (innkeeper apps, keys, namespaces, rules).
#
# In every value ${NAME} is replaced by the environment variable NAME and ${file:/run/secrets/name} by the contents of that
# file, without the line break at its end: {key: "demo.root:${ROOT_SECRET}"}. What is missing is an error. $${ stands for ${,
# and any other $ for itself. ${generated:PATH} is the same as ${file:PATH}, but the first start creates a missing file with a
# random secret, and shows the key that it belongs to. INNKEEPER_ADMIN_TOKENS_FILE=/run/secrets/tokens reads a variable's value
# from a file; every variable has such a twin. Paths may begin with ~/.

node:
  # Name of this node for people: on the dashboard and in the status of the cluster. The host's name by default.
  # name: fra-1

  # The node's identity and its log. One node, one directory, on a disk that survives restarts: never a tmpfs.
  # A new directory is a new node.
  data_dir: ./data

  # Clients: WebSocket and REST.
  listen: 127.0.0.1:8080
  # Health, metrics, cluster state. Not for the public.
  admin_listen: 127.0.0.1:8180

  # Serve clients over TLS: https and wss. Files are PEM; the server's own certificate comes first, then the one that signed it, and
  # so on. They are read again within 10 s when they change, and at once on SIGHUP; connections go on. See docs/security.md.
  # tls: {cert_file: /etc/innkeeper/tls/tls.crt, key_file: /etc/innkeeper/tls/tls.key}
  # Or have the cluster obtain and renew certificates by ACME; with files as well, those serve all other names. Port 443 of each domain must lead to the nodes' listen addresses.
  # ca is that of Let's Encrypt by default, to whose terms of service you agree; ca_file is for a CA of your own.
  # tls:
  #   acme:
  #     domains: [innkeeper.example.com]
  #     email: admin@example.com                                # optional
  #     ca: https://acme-v02.api.letsencrypt.org/directory
  #     ca_file: /etc/innkeeper/ca.crt
  # The same for admin_listen, with files only. With client_ca_file, clients need a certificate of these authorities, except for /healthz and
  # /readyz; they need a token as well if admin.tokens or admin.access are set.
  # admin_tls: {cert_file: admin.crt, key_file: admin.key, client_ca_file: operators.crt}

  # IP addresses and ranges of proxies whose X-Forwarded-For, Forwarded or PROXY protocol is trusted. Logs, the dashboard and limits per
  # address then use the clients' addresses. By default no proxy is trusted.
  # trusted_proxies: ["10.0.0.7", "fd00::/8"]
  # The other nodes: Raft and links on one port, and gossip (TCP and UDP). Not for the public.
  cluster_listen: 127.0.0.1:7900
  gossip_listen: 127.0.0.1:7910

  # Addresses that other nodes use instead of the two above. Needed when those are 0.0.0.0 or behind NAT. The address of a host name may
  # change at any time. A node waits until its own names resolve.
  # cluster_advertise: 10.0.0.1:7900
  # gossip_advertise: 10.0.0.1:7910

  # Gossip addresses of other nodes. All nodes may have the same list, with their own address in it.
  # join: ["10.0.0.1:7910", "10.0.0.2:7910", "10.0.0.3:7910"]

  # How many nodes found a new cluster together, the same number on each of them. 0 only joins a running cluster.
  # Without it: 1 when "join" names no other node, else 0. It matters only until the node has state of its own.
  # bootstrap_expect: 3

  # Let /readyz answer 200 while too few nodes run for a majority. Only for orchestrators that start the next node when the one before is
  # ready, such as a StatefulSet with podManagementPolicy OrderedReady. Clients are refused meanwhile, and /innkeeper/ready answers 503.
  ordered_start: false

  # A stopping node hands its partitions to other nodes, for at most drain_timeout. Then it disconnects its clients, spread over drain_spread so
  # that they do not all reconnect at once. Have the service manager wait for both and 16 s more before it kills.
  drain_timeout: 10s
  drain_spread: 3s

# May be empty: then clients use the apps that the cluster has already, or that are made later with "innkeeper apps create".
apps:
- id: demo
  keys:
  # appId.keyId:secret. The secret holds no colon, dot or white space. A capability says which operations are allowed on
  # which channels; "[*]*" is every channel, "*" every ordinary one; without a capability it is {"*": ["*"]}.
  - {key: "demo.root:change-me", capability: {"[*]*": ["*"]}}
  - {key: "demo.reader:change-me-too", capability: {"chat:*": [subscribe, channel-metadata]}}
  # Tokens of this key can be revoked before they end, and live for an hour at most.
  - {key: "demo.issuer:change-me-as-well", revocable_tokens: true}

  # Others that sign tokens (JWTs) for clients of this app: an identity provider, or a backend with a private key (docs/tokens.md).
  # issuers:
  # - issuer: https://example.eu.auth0.com/     # the claim iss, exactly
  #   audience: https://chat.example.com        # must be in the claim aud
  #   key: reader                               # id of a key above: what its tokens may do, and how they are revoked
  #   # Public keys come from the address that the issuer's discovery document names, or from one of these:
  #   jwks_url: https://example.eu.auth0.com/.well-known/jwks.json
  #   keys_file: issuer.pem                     # JWK Set or PEM, read when the node starts or reloads
  #   # Claims that every token must have then. By default the clientId is x-ably-clientId or else sub, and x-ably-capability may
  #   # restrict what the token may do.
  #   client_id_claim: email
  #   capability_claim: https://chat.example.com/capability
  #   tls: {ca_file: ca.pem}                    # for https, as for targets below

  # Apps of one account are metered together, too.
  # account: default

  # Settings for channels whose names begin with "chat:".
  namespaces:
  - id: chat
    vacated_delay: 2s
    # What makes a channel occupied: subscribers (attachments that may subscribe) or connections (any attachment).
    occupied_by: subscribers
    # How many members the presence set of a channel may have.
    presence_members: 1000
    # Let messages be updated, deleted, appended to and annotated while they are kept (channels.retention). Chat rooms
    # (channels of @ably/chat) always do. Conversations that last, such as those of @ably/ai-transport, need persist as well.
    mutable_messages: true
    # Keep messages on disk for this long. They survive a stop of all nodes then; others are kept in memory only (channels.retention).
    persist: 72h
    # The same by number and by bytes, of each channel.
    persist_messages: 100000
    persist_bytes: 104857600
    # Keep the newest message of each channel for this long, whatever these bounds say.
    persist_last: 8760h

  # Record when channels open and close, for clients that attach to [meta]channel.lifecycle. A rule with the source channel.lifecycle turns
  # it on as well.
  lifecycle: false

  # Which events go where. A rule that is new here, or comes back, is sent all events that are still kept (state_events.retention); one
  # made with "innkeeper rules create" begins with the next.
  rules:
  - id: state
    # channel.state: occupied and vacated; channel.lifecycle: opened and closed; channel.message, channel.presence and
    # channel.occupancy: what their names say, with the format ably (docs/webhooks.md).
    source: channel.state
    # Which channels: a regular expression (RE2) that the name has to match, or {glob: "chat:*"}, which means what "chat:*" means in a
    # capability. All channels when left out.
    channels: "^chat:"
    target:
      # http://, https://; or grpc://host:port, grpcs://host:port for a server that speaks Centrifugo's proxy protocol.
      url: http://127.0.0.1:9000/events
      # innkeeper; centrifugo, which is the only one for gRPC; or ably, for all sources but channel.state, with
      #   mode: batched            # or single: a request for each event, or plain: without an envelope
      #   encoding: json           # or msgpack, but for plain: what is sent then is what was published
      #   signing_key: root        # the id of a key of the app; requests are not signed without
      format: innkeeper
      # Of one request, at most 30s. From 4s on, a new leader first waits this long before it repeats what its predecessor may have
      # been sending, so that a slow target keeps the order per channel.
      timeout: 3s
      # Sent with every request; over gRPC as metadata.
      # headers: {Authorization: "Bearer …"}
      # HTTP requests are signed after Standard Webhooks, once with each secret: while one replaces another, list both.
      # Make one with: echo whsec_$(openssl rand -base64 24)
      # Without whsec_ a secret signs twice: with what it is in base64, as libraries read it, and with its text as the key.
      # secrets: [whsec_…]

      # Throughput. All events of a channel use the same lane, and a lane has one request in flight, so their order is always kept. With one
      # lane the order of all events is kept.
      lanes: 8                   # 1 to 256
      batch_size: 100            # events in one request, 1 to 1000; messages of one publish stay together
      linger: 5ms                # how long the first event of a request waits for others

      # For https and grpcs. Files are PEM, and are read when the node starts or reloads; cert_file and key_file for each connection.
      # tls:
      #   ca_file: ca.pem              # authorities to trust; those of the system when left out
      #   cert_file: client.pem        # with key_file: client certificate of this node
      #   key_file: client.key
      #   server_name: target.example  # name in the target's certificate, if it is not the URL's
      #   insecure_skip_verify: true   # accept any certificate; for tests only

state_events:
  # How long a channel stays occupied after its last subscriber left. A return within it causes no event.
  vacated_delay: 5s
  # The same after a stop or an outage of the whole cluster, so that returning clients cause no events.
  restart_grace: 30s
  # Events kept for GET /events and for targets that lag.
  retention: 1000000
  # While a target lags, more events are kept for it, up to the first of these bounds. Beyond it, the target receives a gap marker and the
  # current state of each channel instead of every event. An event takes about 45 bytes of memory, up to 300 with a name of 200 bytes, and all
  # of them at most a quarter of the memory limit. An age of 0s is no bound.
  retention_max: 4000000
  retention_max_bytes: 536870912
  retention_age: 0s

channels:
  # How long a channel that nobody is attached to stays open after its last use.
  idle_close: 60s
  # Shortest time between two occupancy events of a channel, unless a count leaves or reaches zero; at most 15s.
  occupancy_interval: 1s
  # Members of a channel's presence set at most. Each one costs some 400 bytes on the owner and on its follower, and every
  # client that attaches is sent all of them.
  presence_members: 200
  # Channels that one connection may attach to, 1 to 100000; an ATTACH beyond it fails with 90010. Each one costs 0.5 KB of
  # send buffer while the connection is slow, and a client attaches to all of them again whenever it reconnects.
  per_connection: 200
  # Messages are kept in memory for this long, at most 4 MiB per channel: for clients that come back with their serial,
  # for rewind and history. A publish that is repeated within this time is taken once. At most 1h; 0s keeps none.
  retention: 2m
  # How many other nodes have each message before it is acknowledged, 0 to 4. So many nodes may die at once, or one after the other,
  # and no acknowledged message is lost. On five nodes and more, 2 is sensible. Nodes may differ while you change it.
  replicas: 1
  # How much the messages of one app may take on a node's disk, in namespaces with persist: bytes before compression. Beyond it new
  # messages on these channels are refused, until older ones expire or are deleted. 0 is no limit.
  persist_app_bytes: 0
  # When all nodes are down that have the stored messages of a channel, requests on that channel are refused until one of them is back,
  # or until all are removed with: innkeeper cluster remove. With 10m they are given up after ten minutes: the channel goes on without them,
  # and clients that come back are told that messages may be missing.
  persist_wait: 0s

# The control API, /v1 on admin_listen: apps, keys, namespaces, rules and limits while the cluster runs.
admin:
  # Bearer tokens for the control API, and for everything on admin_listen that changes something or makes a backup. Without any token, only the
  # node's own machine can use the control API.
  # Make one with: openssl rand -base64 24
  # tokens: [a-long-secret]
  # Tokens with a name, which the audit log shows, and a role: viewer reads all but secrets, operator also moves leadership and nodes,
  # admin does everything, like those above (docs/security.md).
  # access:
  # - {name: grafana, role: viewer, token: "${file:/etc/innkeeper/grafana.token}"}
  # What admin_listen shows without a token: viewer (channels, client addresses, rules, the dashboard), metrics (health and metrics)
  # or none (health).
  anonymous: viewer
  # Where people sign in to the dashboard with OpenID Connect (docs/security.md).
  # oidc:
  #   issuer: https://login.example.com/realms/ops
  #   client_id: innkeeper
  #   client_secret: "${file:/etc/innkeeper/oidc.secret}"
  #   url: https://ops.example.com/innkeeper      # this address as browsers reach it; the redirect URI is URL/signed-on
  #   claim: groups                               # of the identity token
  #   values: [sre]                               # a person needs one of these
  #   scopes: [profile, email, groups]            # optional; groups is requested by default if the provider offers it

# What an app may have and do that is made while the cluster runs (innkeeper apps create, POST /apps), under the names of the
# control API: channels, channelRate, connections, connectionRate, messageRate, apiRequestRate with soft and hard;
# channelMessageRate, connectionInRate, connectionOutRate, presenceMembers and messageSize with hard. They are noted when the
# app is made, and changed with "innkeeper limits update": another value here counts for later apps.
limits:
  new_apps: {}
  # new_apps:
  #   channels: {soft: 8000, hard: 10000}
  #   messageSize: {hard: 16384}

  # What one client address may do on a node per second, and ten times as much at once: open connections (WebSockets and event
  # streams), and send other requests. Beyond it the answer is 429. 0 is no limit. Many clients can share an address: those
  # behind one NAT, and all that come through a proxy that is not in node.trusted_proxies.
  address_connections: 0
  address_requests: 0

# How long statistics are kept, by the length of their intervals. Every node has all of them in memory: about 100 bytes per app and interval. A
# shorter time applies to what is measured from then on.
meter:
  minutes: 168h                  # 1h to 1488h
  hours: 2160h
  days: 19200h
  months: 87840h

# Traces of publishes and state events for an OpenTelemetry collector, off by default (docs/monitoring.md#traces). What is not set here comes
# from the standard variables OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_EXPORTER_OTLP_HEADERS, OTEL_SERVICE_NAME and OTEL_TRACES_SAMPLER(_ARG); they
# alone do not turn tracing on.
tracing:
  # enabled: true                # default: whether endpoint is set
  # endpoint: http://collector:4318
  # sample: 1%                   # of publishes and state events, the same on all nodes; default: 100%
  # service_name: innkeeper
  # headers: {Authorization: "Bearer ${COLLECTOR_TOKEN}"}
  tls:
    # ca_file: /etc/innkeeper/collector-ca.pem        # also cert_file, key_file and server_name
    insecure_skip_verify: false

auth:
  # Let anybody create apps with POST /apps, as test suites of SDKs do. "innkeeper dev" has it on.
  apps_api: false

cluster:
  # Number of partitions of a new cluster, a power of two from 8 to 4096. "innkeeper cluster repartition N" changes it later, and this setting is
  # then ignored.
  partitions: 128
  # Take a refused connection as proof that a process is gone, which moves its channels within a second. Turn it off
  # where a firewall between the nodes rejects instead of dropping.
  trust_refused: true
  # When set, the node refuses to start on a data directory of another cluster.
  # id: …
  # Secret that all nodes share. It encrypts what they send each other, and keeps others out: without one, whoever reaches cluster_listen or
  # gossip_listen can join the cluster and read every key. "innkeeper secret" prints one. The first is used, all are accepted. docs/security.md
  # shows how to change it, and how to set it in a running cluster.
  # secrets: ["${file:/run/secrets/innkeeper-cluster}"]

log:
  level: info                    # debug, info, warn or error
  format: text                   # or json
