package backends

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
)

// nobody is the user that runs PostgreSQL for root, which it refuses.
const nobody = 65534

// Postgres is a PostgreSQL server with default durability settings.
type Postgres struct{ *host }

// Start implements Server.
func (p *Postgres) Start(ctx context.Context) error {
	p.kill = syscall.SIGQUIT // an immediate shutdown, which also ends the backends and leads to crash recovery
	var as []string
	if os.Geteuid() == 0 {
		as = []string{"setpriv", fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups", "--pdeathsig=QUIT"}
	}
	if p.process == nil {
		err := os.WriteFile(p.path("password"), []byte(password), 0o644)
		if as != nil {
			err = errors.Join(err, os.Chown(p.dir, nobody, nobody), os.Chown(p.path("key.pem"), nobody, nobody))
		}
		if err != nil {
			return err
		}
		line := append(as, program("initdb"), "-D", p.path("data"), "-U", user, "--pwfile", p.path("password"), "--auth=scram-sha-256", "-E", "UTF8", "--no-locale", "--no-sync")
		initdb := exec.CommandContext(ctx, line[0], line[1:]...)
		initdb.Dir = p.dir
		if out, err := initdb.CombinedOutput(); err != nil {
			return fmt.Errorf("initdb: %w: %s", err, out)
		}
	}
	ready := func(ctx context.Context) error {
		_, err := p.Query(ctx, "SELECT 1")
		return err
	}
	return p.run(ctx, ready, append(as, "env", "-C", p.dir, program("postgres"), "-D", p.path("data"), "-h", "127.0.0.1", "-p", fmt.Sprint(p.ports[0]), "-k", "",
		"-c", "ssl=on", "-c", "ssl_cert_file="+p.path("cert.pem"), "-c", "ssl_key_file="+p.path("key.pem"))...)
}

// Connect opens a connection as the superuser.
func (p *Postgres) Connect(ctx context.Context) (*pgconn.PgConn, error) {
	return pgconn.Connect(ctx, fmt.Sprintf("host=127.0.0.1 port=%d dbname=postgres sslmode=disable user=%s password=%s", p.ports[0], user, password))
}

// DSN returns the superuser's URL, without parameters.
func (p *Postgres) DSN() string {
	return (&url.URL{Scheme: "postgres", User: url.UserPassword(user, password), Host: p.addr(0), Path: "/postgres"}).String()
}

// Query runs SQL and returns the first column of the last statement's rows.
func (p *Postgres) Query(ctx context.Context, sql string) (column [][]byte, err error) {
	conn, err := p.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, row := range results[len(results)-1].Rows {
		column = append(column, row[0])
	}
	return column, nil
}

// Create implements Server. The destination is the table NAME.events, which the target has to create.
func (p *Postgres) Create(ctx context.Context, name string) (Destination, error) {
	d := Destination{Target: p.target("postgres://" + p.addr(0) + "/postgres")}
	d.Target.Postgres.Table = name + ".events"
	d.Read = func(ctx context.Context) ([][]byte, error) {
		bodies, err := p.Query(ctx, "SELECT body FROM "+name+".events ORDER BY row_id")
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42P01" {
			return nil, nil
		}
		return bodies, err
	}
	_, err := p.Query(ctx, "CREATE SCHEMA "+name)
	return d, err
}
