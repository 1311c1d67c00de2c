// Package pgclient opens the connections of outboxes and of the PostgreSQL target. It adapts pgconn to the dialer of package egress,
// and handles the connection parameters of libpq that pgconn does not know.
package pgclient

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/transport/egress"
)

// finalErrors are the SQLSTATE codes after which pgconn tries no other server: a wrong password, a missing database or no privilege.
var finalErrors = []string{"28P01", "3D000", "42501"}

// Connect tries each address of each host until one is suitable. config.DialFunc receives host names, and must pass its context on to
// the dialer. Connect modifies config.
func Connect(ctx context.Context, config *pgconn.Config) (*pgconn.PgConn, error) {
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	if config.ValidateConnect != nil {
		config.ValidateConnect = withoutPanic(config.ValidateConnect)
	}
	var rotation egress.Rotation
	var failures []error
	for {
		conn, err := pgconn.ConnectConfig(rotation.Context(ctx), config)
		if err == nil {
			return conn, nil
		}
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && slices.Contains(finalErrors, e.Code) {
			return nil, err
		}
		if failures = append(failures, err); !rotation.Next() || ctx.Err() != nil {
			return nil, errors.Join(failures...)
		}
	}
}

// withoutPanic guards the check of target_session_attrs, in which pgconn indexes the answer without checking that it has a row.
func withoutPanic(validate pgconn.ValidateConnectFunc) pgconn.ValidateConnectFunc {
	return func(ctx context.Context, conn *pgconn.PgConn) (err error) {
		defer func() {
			if recover() != nil {
				err = errors.New("the server did not say whether it is read-only; set target_session_attrs=any in the connection string to skip that check")
			}
		}()
		return validate(ctx, conn)
	}
}
