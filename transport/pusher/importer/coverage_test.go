package importer

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The lists below name every setting of soketi 1.6 and of Reverb's configuration file. An entry is a name, or NAME=value if the setting
// needs a certain value.

var soketiVariableNames = strings.Fields(`
	ADAPTER_DRIVER ADAPTER_CLUSTER_REQUESTS_TIMEOUT ADAPTER_REDIS_PREFIX ADAPTER_REDIS_CLUSTER_MODE ADAPTER_REDIS_REQUESTS_TIMEOUT
	ADAPTER_REDIS_SUB_OPTIONS ADAPTER_REDIS_PUB_OPTIONS ADAPTER_NATS_PREFIX ADAPTER_NATS_SERVERS ADAPTER_NATS_USER ADAPTER_NATS_PASSWORD
	ADAPTER_NATS_TOKEN ADAPTER_NATS_TIMEOUT ADAPTER_NATS_REQUESTS_TIMEOUT ADAPTER_NATS_NODES_NUMBER
	APP_MANAGER_DRIVER=mysql APP_MANAGER_CACHE_ENABLED APP_MANAGER_CACHE_TTL APP_MANAGER_DYNAMODB_TABLE APP_MANAGER_DYNAMODB_REGION
	APP_MANAGER_DYNAMODB_ENDPOINT APP_MANAGER_MYSQL_TABLE APP_MANAGER_MYSQL_VERSION APP_MANAGER_MYSQL_USE_V2 APP_MANAGER_POSTGRES_TABLE
	APP_MANAGER_POSTGRES_VERSION CHANNEL_LIMITS_MAX_NAME_LENGTH CHANNEL_CACHE_TTL CACHE_DRIVER CACHE_REDIS_CLUSTER_MODE CACHE_REDIS_OPTIONS
	CLUSTER_CHECK_INTERVAL CLUSTER_HOST CLUSTER_IGNORE_PROCESS CLUSTER_BROADCAST_ADDRESS CLUSTER_KEEPALIVE_INTERVAL CLUSTER_MASTER_TIMEOUT
	CLUSTER_MULTICAST_ADDRESS CLUSTER_NODE_TIMEOUT CLUSTER_PORT CLUSTER_PREFIX CLUSTER_UNICAST_ADDRESSES DEBUG
	DEFAULT_APP_ID DEFAULT_APP_KEY DEFAULT_APP_SECRET DEFAULT_APP_MAX_CONNS DEFAULT_APP_ENABLE_CLIENT_MESSAGES=true DEFAULT_APP_ENABLED=false
	DEFAULT_APP_MAX_BACKEND_EVENTS_PER_SEC DEFAULT_APP_MAX_CLIENT_EVENTS_PER_SEC DEFAULT_APP_MAX_READ_REQ_PER_SEC
	DEFAULT_APP_USER_AUTHENTICATION=1 DEFAULT_APP_WEBHOOKS=[{"url":"http://h/","event_types":["cache_miss"]}]
	DB_POOLING_ENABLED DB_POOLING_MIN DB_POOLING_MAX DB_MYSQL_HOST DB_MYSQL_PORT DB_MYSQL_USERNAME DB_MYSQL_PASSWORD DB_MYSQL_DATABASE
	DB_POSTGRES_HOST DB_POSTGRES_PORT DB_POSTGRES_USERNAME DB_POSTGRES_PASSWORD DB_POSTGRES_DATABASE DB_REDIS_HOST DB_REDIS_PORT DB_REDIS_DB
	DB_REDIS_USERNAME DB_REDIS_PASSWORD DB_REDIS_KEY_PREFIX DB_REDIS_SENTINELS DB_REDIS_SENTINEL_PASSWORD DB_REDIS_CLUSTER_NODES
	DB_REDIS_INSTANCE_NAME EVENT_MAX_BATCH_SIZE EVENT_MAX_CHANNELS_AT_ONCE EVENT_MAX_NAME_LENGTH EVENT_MAX_SIZE_IN_KB HOST=127.0.0.1
	HTTP_ACCEPT_TRAFFIC_MEMORY_THRESHOLD METRICS_ENABLED METRICS_DRIVER METRICS_HOST METRICS_PROMETHEUS_PREFIX METRICS_SERVER_PORT MODE PORT
	PATH_PREFIX PRESENCE_MAX_MEMBER_SIZE PRESENCE_MAX_MEMBERS QUEUE_DRIVER QUEUE_REDIS_CONCURRENCY QUEUE_REDIS_OPTIONS QUEUE_REDIS_CLUSTER_MODE
	QUEUE_SQS_REGION QUEUE_SQS_CLIENT_OPTIONS QUEUE_SQS_URL QUEUE_SQS_ENDPOINT QUEUE_SQS_PROCESS_BATCH QUEUE_SQS_BATCH_SIZE
	QUEUE_SQS_POLLING_WAIT_TIME_MS RATE_LIMITER_DRIVER RATE_LIMITER_REDIS_OPTIONS RATE_LIMITER_REDIS_CLUSTER_MODE SHUTDOWN_GRACE_PERIOD
	SSL_CERT SSL_KEY SSL_PASS SSL_CA USER_AUTHENTICATION_TIMEOUT WEBHOOKS_BATCHING=1 WEBHOOKS_BATCHING_DURATION`)

var soketiOptionNames = strings.Fields(`
	adapter.driver adapter.redis.requestsTimeout adapter.redis.prefix adapter.redis.redisPubOptions adapter.redis.redisSubOptions
	adapter.redis.clusterMode adapter.cluster.requestsTimeout adapter.nats.requestsTimeout adapter.nats.prefix adapter.nats.servers
	adapter.nats.user adapter.nats.pass adapter.nats.token adapter.nats.timeout adapter.nats.nodesNumber
	appManager.driver=dynamodb appManager.cache.enabled appManager.cache.ttl appManager.dynamodb.table appManager.dynamodb.region
	appManager.dynamodb.endpoint appManager.mysql.table appManager.mysql.version appManager.mysql.useMysql2 appManager.postgres.table
	appManager.postgres.version cache.driver cache.redis.redisOptions cache.redis.clusterMode channelLimits.maxNameLength channelLimits.cacheTtl
	cluster.hostname cluster.helloInterval cluster.checkInterval cluster.nodeTimeout cluster.masterTimeout cluster.port cluster.prefix
	cluster.ignoreProcess cluster.broadcast cluster.unicast cluster.multicast cors.credentials cors.origin cors.methods cors.allowedHeaders
	database.mysql.host database.mysql.port database.mysql.user database.mysql.password database.mysql.database database.postgres.host
	database.postgres.port database.postgres.user database.postgres.password database.postgres.database database.redis.host database.redis.port
	database.redis.db database.redis.username database.redis.password database.redis.keyPrefix database.redis.sentinels
	database.redis.sentinelPassword database.redis.name database.redis.clusterNodes databasePooling.enabled databasePooling.min databasePooling.max
	debug eventLimits.maxChannelsAtOnce eventLimits.maxNameLength eventLimits.maxPayloadInKb eventLimits.maxBatchSize host=::1
	httpApi.requestLimitInMb httpApi.acceptTraffic.memoryThreshold instance.process_id metrics.enabled metrics.driver metrics.host
	metrics.prometheus.prefix metrics.port mode port pathPrefix presence.maxMembersPerChannel presence.maxMemberSizeInKb queue.driver
	queue.redis.concurrency queue.redis.redisOptions queue.redis.clusterMode queue.sqs.region queue.sqs.endpoint queue.sqs.clientOptions
	queue.sqs.consumerOptions queue.sqs.queueUrl queue.sqs.processBatch queue.sqs.batchSize queue.sqs.pollingWaitTimeMs rateLimiter.driver
	rateLimiter.redis.redisOptions rateLimiter.redis.clusterMode shutdownGracePeriod ssl.certPath ssl.keyPath ssl.passphrase ssl.caPath
	userAuthenticationTimeout webhooks.batching.enabled=true webhooks.batching.duration`)

var soketiAppFields = strings.Fields(`
	id key secret enabled=false enableClientMessages=true enableUserAuthentication=true maxConnections maxBackendEventsPerSecond
	maxClientEventsPerSecond maxReadRequestsPerSecond maxPresenceMembersPerChannel maxPresenceMemberSizeInKb maxChannelNameLength
	maxEventChannelsAtOnce maxEventNameLength maxEventPayloadInKb maxEventBatchSize
	AppId AppKey AppSecret MaxConnections max_connections enable_client_messages=1 max_backend_events_per_sec max_client_events_per_sec
	max_read_req_per_sec max_event_payload_in_kb max_event_batch_size
	webhooks.0.url=http://other/ webhooks.0.headers.X-Token webhooks.0.event_types.1=member_added webhooks.0.filter.channel_name_starts_with
	webhooks.0.filter.channel_name_ends_with webhooks.0.lambda_function webhooks.0.lambda.async webhooks.0.lambda.region
	webhooks.0.lambda.client_options`)

var reverbVariableNames = strings.Fields(`
	REVERB_SERVER REVERB_SERVER_HOST=127.0.0.1 REVERB_SERVER_PORT REVERB_SERVER_PATH REVERB_HOST REVERB_PORT REVERB_SCHEME REVERB_MAX_REQUEST_SIZE
	REVERB_SCALING_ENABLED REVERB_SCALING_CHANNEL REVERB_PULSE_INGEST_INTERVAL REVERB_TELESCOPE_INGEST_INTERVAL REVERB_APP_ID REVERB_APP_KEY
	REVERB_APP_SECRET REVERB_APP_PING_INTERVAL REVERB_APP_ACTIVITY_TIMEOUT REVERB_APP_MAX_CONNECTIONS REVERB_APP_MAX_MESSAGE_SIZE
	REVERB_APP_ACCEPT_CLIENT_EVENTS_FROM=none REVERB_APP_RATE_LIMITING_ENABLED=true REVERB_APP_RATE_LIMIT_MAX_ATTEMPTS
	REVERB_APP_RATE_LIMIT_DECAY_SECONDS REVERB_APP_RATE_LIMIT_TERMINATE REVERB_ALLOWED_ORIGINS`)

var pusherVariableNames = strings.Fields(`PUSHER_APP_ID PUSHER_APP_KEY PUSHER_APP_SECRET PUSHER_APP_CLUSTER PUSHER_HOST PUSHER_PORT PUSHER_SCHEME
	PUSHER_URL=https://k:s@h/apps/1 PUSHER_SOCKET_URL`)

// format builds a file with one more setting than its base.
type format struct {
	convert func(Source) (Result, error)
	with    func(name, value string) string
}

func envFormat(convert func(Source) (Result, error), base, prefix string) format {
	return format{convert, func(name, value string) string { return base + "\n" + prefix + name + "='" + value + "'" }}
}

func jsonFormat(base map[string]any, prefix string) format {
	return format{Soketi, func(name, value string) string {
		all := map[string]any{prefix + name: value}
		for key, v := range base {
			if all[key] == nil {
				all[key] = v
			}
		}
		text, _ := json.Marshal(all)
		return string(text)
	}}
}

// unaccounted returns the settings that neither change the document, nor are explained in a note or an error.
func (f format) unaccounted(t *testing.T, entries []string) (names []string) {
	base, err := f.convert(Source{Text: f.with("unrelated", "")})
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name, value, given := strings.Cut(entry, "=")
		if !given {
			value = "77"
		}
		named := regexp.MustCompile(regexp.QuoteMeta(name) + `\b`).MatchString
		r, err := f.convert(Source{Text: f.with(name, value)})
		switch {
		case err != nil && (named(err.Error()) || strings.Contains(err.Error(), "no enabled app")):
		case err != nil:
			t.Errorf("%s: %v", entry, err)
		case !reflect.DeepEqual(r.Document, base.Document):
		case !slices.ContainsFunc(r.Notes, func(note string) bool { return named(note) && !strings.Contains(note, unknownReason) }):
			names = append(names, name)
		}
	}
	return names
}

func TestEverySettingIsConvertedOrReported(t *testing.T) {
	const reverb = "REVERB_APP_ID=1\nREVERB_APP_KEY=k\nREVERB_APP_SECRET=s"
	hooked := map[string]any{firstApp + "webhooks.0.url": "http://h/", firstApp + "webhooks.0.event_types.0": "cache_miss"}
	for _, c := range []struct {
		format
		entries []string
	}{
		{envFormat(Soketi, "SOKETI_DEFAULT_APP_KEY=k", "SOKETI_"), soketiVariableNames},
		{jsonFormat(map[string]any{firstApp + "key": "k"}, ""), soketiOptionNames},
		{jsonFormat(hooked, firstApp), soketiAppFields},
		{envFormat(Laravel, reverb, ""), reverbVariableNames},
		{envFormat(Laravel, reverb+"\nREVERB_APP_RATE_LIMITING_ENABLED=1", ""), reverbVariableNames[slices.Index(reverbVariableNames, "REVERB_APP_RATE_LIMIT_MAX_ATTEMPTS"):]},
		{envFormat(Laravel, strings.ReplaceAll(reverb, "REVERB", "PUSHER"), ""), pusherVariableNames},
	} {
		// The invented setting shows that the check can fail.
		if got := c.unaccounted(t, append(slices.Clone(c.entries), "invented")); !slices.Equal(got, []string{"invented"}) {
			t.Errorf("neither converted nor reported: %q, want only the invented one", got)
		}
	}
}
