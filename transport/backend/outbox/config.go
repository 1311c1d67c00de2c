package outbox

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/transport/internal/pgclient"
)

// The defaults and limits of a Config.
const (
	DefaultBatchSize    = 1000
	DefaultPollInterval = 300 * time.Millisecond
	MaxBatchSize        = pgclient.MaxOutboxBatch
	MaxPartitions       = 4096
)

// Config describes one outbox table. It is comparable, and zero values select the defaults.
type Config struct {
	App, ID      string // the ID is also part of the lock key
	DSN, Table   string
	Partitions   int
	BatchSize    int
	PollInterval time.Duration
	// NotificationChannel, if set, is the channel for LISTEN. NotificationDSN defaults to DSN.
	NotificationChannel, NotificationDSN string
	// TLS may be nil. It is called for each connection, and a nil result leaves the decision to the DSN.
	TLS interface{ Config() (*tls.Config, error) }
}

func (c Config) withDefaults() Config {
	c.Partitions, c.BatchSize, c.PollInterval = cmp.Or(c.Partitions, 1), cmp.Or(c.BatchSize, DefaultBatchSize), cmp.Or(c.PollInterval, DefaultPollInterval)
	c.NotificationDSN = cmp.Or(c.NotificationDSN, c.DSN)
	return c
}

// CheckTable reports whether a name can be placed in a statement.
func CheckTable(name string) error { return pgclient.CheckTable(name) }

// CheckDSN reports what is wrong with a connection string, without repeating it.
func CheckDSN(dsn string) error {
	_, err := pgclient.ParseDSN(dsn)
	return err
}

// Describe returns the server and database of a connection string, without credentials.
func Describe(dsn string) string {
	config, err := pgclient.ParseDSN(dsn)
	if err != nil {
		return "an invalid DSN"
	}
	return fmt.Sprintf("%s:%d/%s", config.Host, config.Port, config.Database)
}

// Servers returns the addresses or sockets in a connection string, or nil if it cannot be parsed on this machine.
func Servers(dsn string) []string {
	parsed, err := pgclient.ParseDSN(dsn)
	if err != nil {
		return nil
	}
	config := parsed.Resolved()
	_, first := pgconn.NetworkAddress(config.Host, config.Port)
	servers := []string{first}
	for _, fallback := range config.Fallbacks {
		_, address := pgconn.NetworkAddress(fallback.Host, fallback.Port)
		servers = append(servers, address)
	}
	return servers
}
