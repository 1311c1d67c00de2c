package outbox

import (
	"cmp"
	"context"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/transport/egress"
	"innkeeper/transport/internal/pgclient"
)

const (
	applicationName = "innkeeper"
	defaultPoolSize = 8
	queryTimeout    = 30 * time.Second
	// stopGrace is how long a consumer that is stopping has to delete the rows that it has executed.
	stopGrace = 2 * time.Second
)

// connector opens connections, and closes their sockets when its context ends.
type connector struct {
	life context.Context
	cfg  Config
	dial func(ctx context.Context, address string) (net.Conn, error)
}

// isDriverOption reports whether a DSN parameter is one of pgx, which Centrifugo accepts and PostgreSQL would refuse.
func isDriverOption(name, _ string) bool {
	return strings.HasPrefix(name, "pool_") || strings.HasSuffix(name, "_cache_capacity") || name == "default_query_exec_mode"
}

func poolSize(cfg Config) int {
	size := defaultPoolSize
	if config, err := pgclient.ParseDSN(cfg.DSN); err == nil {
		if n, _ := strconv.Atoi(config.RuntimeParams["pool_max_conns"]); n > 0 {
			size = n
		}
	}
	return min(size, cfg.Partitions)
}

// connect opens a connection. Its user must replace it between two transactions once watch reports that its address is outdated.
func (c connector) connect(ctx context.Context, dsn string, watch *egress.Watch, notified pgconn.NotificationHandler) (*pgconn.PgConn, error) {
	config, err := pgclient.ParseDSN(dsn)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(config.RuntimeParams, isDriverOption)
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], applicationName)
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, 10*time.Second) // per server
	config.OnNotification, config.DialFunc = notified, c.dialSocket
	if c.cfg.TLS != nil {
		settings, err := c.cfg.TLS.Config()
		if err != nil {
			return nil, err
		}
		config.RequireTLS(settings)
	}
	return pgclient.Connect(watch.Context(ctx), config.Resolved())
}

func (c connector) dialSocket(ctx context.Context, network, address string) (conn net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	if network == "unix" {
		ctx = egress.UnixSocket(ctx)
	}
	conn, err = c.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return socket{conn, context.AfterFunc(c.life, func() { conn.Close() })}, nil
}

type socket struct {
	net.Conn
	release func() bool
}

func (s socket) Close() error {
	s.release()
	return s.Conn.Close()
}

// disconnect ends a connection, which rolls back its transaction, and waits for its goroutines.
func disconnect(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), stopGrace)
	defer cancel()
	// After a timeout, pgconn waits 15 seconds for a goodbye that a dead connection never brings.
	defer context.AfterFunc(ctx, func() { conn.Conn().Close() })()
	conn.Close(ctx)
	<-conn.CleanupDone()
}
