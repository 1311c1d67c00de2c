//go:build integration

package backends

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"innkeeper/transport/backend/outbox"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/kinds"
	"innkeeper/transport/egress"
)

func TestOutboxConnectionParameters(t *testing.T) {
	db := postgres(t)
	login := fmt.Sprintf("port=%d dbname=postgres user=%s password=%s ", db.ports[0], user, password)
	for dsn, failure := range map[string]string{
		db.DSN() + "?keepalives=1&keepalives_idle=30&gssencmode=disable&sslcompression=0&load_balance_hosts=random&fallback_application_name=a": "",
		login + "hostaddr=127.0.0.1 sslmode=require ssl_min_protocol_version=TLSv1.3":                                                           "",
		login + "hostaddr=127.0.0.1 host=db.test sslmode=verify-ca sslrootcert=" + db.path("cert.pem"):                                          "",
		login + "hostaddr=127.0.0.1 host=db.test sslmode=verify-full sslrootcert=" + db.path("cert.pem"):                                        "db.test",
	} {
		table := createOutbox(t)
		insertNumbered(t, table, 1)
		r := record(t, outbox.Config{Table: table, DSN: dsn}, func(h *outbox.Host) {
			h.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				if address != db.addr(0) {
					t.Errorf("%s: dialed %s", dsn, address)
				}
				return new(net.Dialer).DialContext(ctx, "tcp", db.addr(0))
			}
		})
		if failure == "" {
			r.expect("m1")
		} else {
			r.awaitLog("failed to verify certificate")
			r.awaitLog(failure)
		}
		r.set.Apply(nil)
	}
}

// fixedAddresses resolves every name.
type fixedAddresses []netip.Addr

func (a fixedAddresses) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return a, nil
}

func TestPostgresNameWithAStandbyAndThePrimary(t *testing.T) {
	postgres(t)
	s := &outboxScenario{t: t}
	s.startDatabases()
	newDialer := func() *egress.Dialer {
		standby, primary := netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3")
		d := egress.New(egress.Config{Resolver: fixedAddresses{standby, primary}, Dial: func(ctx context.Context, address string) (net.Conn, error) {
			if strings.HasPrefix(address, standby.String()) {
				return new(net.Dialer).DialContext(ctx, "tcp", s.standby.addr(0))
			}
			return new(net.Dialer).DialContext(ctx, "tcp", s.primary.addr(0))
		}})
		t.Cleanup(d.Close)
		return d
	}
	url := strings.Replace(s.primary.DSN(), s.primary.addr(0), "db.test", 1) + "?target_session_attrs=read-write"

	to, err := kinds.Of(url).Open(target.Config{URL: url, Timeout: time.Minute, Dial: newDialer().Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	if err := to.Send(t.Context(), []target.Record{{Body: []byte("{}")}}); err != nil {
		t.Errorf("the target: %v", err)
	}

	s.query(s.primary, "INSERT INTO outbox (method, partition, payload) VALUES ('m', 0, '1')")
	r := record(t, outbox.Config{Table: "outbox", DSN: url}, func(h *outbox.Host) { h.Dial = newDialer().Dial })
	r.expect("m1")
	if failures := r.set.Stats()[0].Errors; failures > 0 {
		t.Errorf("the outbox has counted %d errors", failures)
	}
}
