package target

// Settings are a target's options besides its URL. Each kind uses some of them.
type Settings struct {
	Username, Password string // used unless the URL has them
	RoutingKey         string // a template; the default depends on the kind

	AWS      AWS
	Kafka    Kafka
	NATS     NATS
	AMQP     AMQP
	Postgres Postgres
}

// SecretSettings are the keys of a target's configuration whose values are never shown.
var SecretSettings = []string{"secrets", "password", "secret_access_key", "session_token", "token", "credentials"}

// AWS configures Lambda, SQS and Kinesis targets.
type AWS struct {
	Region   string
	Endpoint string // default: the service's public endpoint in Region

	AccessKeyID, SecretAccessKey, SessionToken string
	// DefaultCredentials uses the AWS SDK's default credential chain instead of fixed keys.
	DefaultCredentials bool
	// RoleARN is a role to assume with the other credentials.
	RoleARN, ExternalID string
	STSEndpoint         string // default: the public endpoint in Region

	// Async queues Lambda invocations instead of waiting for the function, which gives up ordering.
	Async bool
}

// Kafka configures Kafka targets.
type Kafka struct {
	SASL            string // plain, scram-sha-256 or scram-sha-512
	MaxMessageBytes int    // 0 is Kafka's default
	Compression     string // none, gzip, snappy, lz4 or zstd; "" is snappy
}

// NATS configures JetStream targets.
type NATS struct {
	Token       string
	Credentials string // contents of a .creds file, or an NKey seed
}

// AMQP configures AMQP 0-9-1 targets.
type AMQP struct {
	Exchange   string
	MessageTTL int64 // milliseconds; 0 means no expiry
	// AllowUnroutable lets the broker drop messages that match no queue.
	AllowUnroutable bool
}

// Postgres configures PostgreSQL targets.
type Postgres struct {
	Table         string // of events
	OccupiedTable string // of currently occupied channels; optional
}
