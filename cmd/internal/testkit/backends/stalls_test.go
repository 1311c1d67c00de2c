//go:build integration

package backends

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/targettest"
)

// lastReport keeps the latest result of a target's background work.
type lastReport struct{ atomic.Pointer[string] }

func (r *lastReport) install(c *target.Config) {
	c.Report = func(err error) { r.Store(new(fmt.Sprint(err))) }
}

func (r *lastReport) await(t *testing.T, part string) {
	t.Helper()
	eventually(t, func() error {
		if text := r.Load(); text == nil {
			return errors.New("nothing was reported")
		} else if !strings.Contains(*text, part) {
			return fmt.Errorf("the last report is %q, want %q", *text, part)
		}
		return nil
	})
}

func TestOccupiedTableKeepsNamesDistinct(t *testing.T) {
	long := make([]byte, 2048) // incompressible, and much longer when it is escaped
	rand.NewChaCha8([32]byte{}).Read(long)
	names := []string{"a\nb", "a\x00b", "a\ufffdb", "a\xffb", "a\xfeb", "a\ufffd00b", "a\ufffd\ufffd00b", string(long) + "1", string(long) + "2"}
	var channels []target.OccupiedChannel
	var vacated, occupied []target.Record
	for i, name := range names {
		channels = append(channels, target.OccupiedChannel{Name: name, Seq: uint64(1 + i)})
		vacated, occupied = append(vacated, event(uint64(101+i), "vacated", name)), append(occupied, event(uint64(201+i), "occupied", name))
	}
	k := newTracked(t)
	k.setState(100, channels...)
	var report lastReport
	to := k.lead(report.install)
	report.await(t, "<nil>")
	expect := func(want int) {
		t.Helper()
		if rows := tableRows(t, k.table); len(rows) != want {
			t.Fatalf("the table has %d rows, want %d: %.100q", len(rows), want, rows)
		}
	}
	expect(len(names))
	k.send(to, vacated[1:]...)
	k.expect("a\nb 1")
	k.send(to, occupied...)
	expect(len(names))
}

func TestRefusedChannelDoesNotBlockASnapshot(t *testing.T) {
	k := newTracked(t)
	var report lastReport
	to := k.lead(report.install)
	report.await(t, "<nil>")
	execute(t, "ALTER TABLE "+k.table+" ADD CHECK (channel <> 'bad')")
	k.setState(3, target.OccupiedChannel{Name: "a", Seq: 1}, target.OccupiedChannel{Name: "bad", Seq: 2}, target.OccupiedChannel{Name: "c", Seq: 3})
	k.send(to, target.Record{ID: "gap-1-3", Type: target.TypeGap, Body: []byte("{}")})
	report.await(t, `lacks channel "bad"`)
	k.expect("a 1", "c 3")
}

func TestOccupiedTableReportsAMissingPrivilege(t *testing.T) {
	k := newTracked(t)
	role, _, _ := strings.Cut(k.table, ".")
	execute(t, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'; GRANT USAGE ON SCHEMA %[1]s TO %[1]s", role, password))
	var report lastReport
	k.lead(report.install, func(c *target.Config) { c.Settings.Username = role })
	report.await(t, "permission denied")
	execute(t, fmt.Sprintf("GRANT CREATE ON SCHEMA %s TO %[1]s", role))
	report.await(t, "<nil>")
}

// silentConn drops what is written after a failover, as a primary does that neither answers nor closes its sockets.
type silentConn struct {
	net.Conn
	silent func() bool
}

func (c silentConn) Write(p []byte) (int, error) {
	if c.silent() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// TestOccupiedTableIsExactAfterASilentFailover sends nothing after the failover, so no failed write can reveal it.
func TestOccupiedTableIsExactAfterASilentFailover(t *testing.T) {
	k := newTracked(t)
	k.setState(2, target.OccupiedChannel{Name: "a", Seq: 1}, target.OccupiedChannel{Name: "b", Seq: 2})
	var failovers atomic.Int64
	var report lastReport
	k.lead(report.install, func(c *target.Config) {
		c.Timeout = time.Second
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			before := failovers.Load()
			conn, err := targettest.Dial(ctx, addr)
			return silentConn{conn, func() bool { return failovers.Load() > before }}, err
		}
	})
	k.await("a 1", "b 2")

	execute(t, "UPDATE "+k.table+" SET channel = 'vacated' WHERE channel = 'b'") // what a lagging standby has
	failovers.Add(1)
	k.await("a 1", "b 2")
	report.await(t, "<nil>")
}

func TestAMQPHeadersThatExceedAFrame(t *testing.T) {
	d := direct(t, create(t, server(t, "amqp")))
	to := d.Open(t)
	small := targettest.Event{Channel: "a", Seq: 1}
	batch := []target.Record{small.Record(), targettest.Event{Channel: "b", Seq: 2}.Record()}
	batch[1].Headers = map[string]string{"x-ably-message-name": strings.Repeat("x", 200_000)}
	err := to.Send(t.Context(), batch)
	if e, ok := errors.AsType[*target.Error](err); !ok || e.Class != target.TooLarge || e.Record != &batch[1] {
		t.Fatalf("got %v, want the second record to be too large", err)
	}
	if err := to.Send(t.Context(), batch[:1]); err != nil {
		t.Fatal(err)
	}
	got, err := d.Read(t.Context())
	if err = errors.Join(err, targettest.Verify([]targettest.Event{small}, got, false)); err != nil {
		t.Error(err)
	}
}
