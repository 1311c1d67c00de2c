package outbox

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/transport/egress"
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
	if config, err := parseDSN(cfg.DSN); err == nil {
		if n, _ := strconv.Atoi(config.RuntimeParams["pool_max_conns"]); n > 0 {
			size = n
		}
	}
	return min(size, cfg.Partitions)
}

// connect opens a connection. Its user must replace it between two transactions once watch reports that its address is outdated.
func (c connector) connect(ctx context.Context, dsn string, watch *egress.Watch, notified pgconn.NotificationHandler) (*pgconn.PgConn, error) {
	config, err := parseDSN(dsn)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(config.RuntimeParams, isDriverOption)
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], applicationName)
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, 10*time.Second) // per server
	config.OnNotification, config.DialFunc = notified, c.dialSocket
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil } // the dialer resolves it
	if err := c.requireTLS(config); err != nil {
		return nil, err
	}
	if config.ValidateConnect != nil {
		config.ValidateConnect = withoutPanic(config.ValidateConnect)
	}
	return pgconn.ConnectConfig(watch.Context(ctx), config)
}

// withoutPanic guards the check of target_session_attrs, in which pgconn indexes the answer without checking that it has a row.
func withoutPanic(validate pgconn.ValidateConnectFunc) pgconn.ValidateConnectFunc {
	return func(ctx context.Context, conn *pgconn.PgConn) (err error) {
		defer func() {
			if recover() != nil {
				err = errors.New("the server did not say whether it is read-only; set target_session_attrs=any in the DSN to skip that check")
			}
		}()
		return validate(ctx, conn)
	}
}

// requireTLS applies Config.TLS, whatever the sslmode of the DSN is.
func (c connector) requireTLS(config *pgconn.Config) error {
	if c.cfg.TLS == nil {
		return nil
	}
	base, err := c.cfg.TLS.Config()
	if base == nil {
		return err
	}
	forHost := func(host string) *tls.Config {
		t := base.Clone()
		t.ServerName = cmp.Or(t.ServerName, host)
		return t
	}
	config.TLSConfig = forHost(config.Host)
	for _, f := range config.Fallbacks {
		f.TLSConfig = forHost(f.Host)
	}
	return nil
}

func (c connector) dialSocket(ctx context.Context, network, address string) (conn net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	if network == "unix" {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
	} else {
		conn, err = c.dial(ctx, address)
	}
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
