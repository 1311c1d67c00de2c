//go:build integration

package backends

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/targettest"
)

func postgres(t *testing.T) *Postgres { return server(t, "postgres").(*Postgres) }

func execute(t *testing.T, sql string) (column []string) {
	t.Helper()
	rows, err := postgres(t).Query(t.Context(), sql)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		column = append(column, string(row))
	}
	return column
}

// tableRows returns an occupied table as sorted "channel seq" lines, or nil if it does not exist.
func tableRows(t *testing.T, table string) []string {
	t.Helper()
	if execute(t, "SELECT to_regclass('"+table+"') IS NULL")[0] == "t" {
		return nil
	}
	return slices.Sorted(slices.Values(execute(t, "SELECT channel || ' ' || seq FROM "+table)))
}

// tracked is a destination with an occupied table, and the cluster state that its snapshots come from.
type tracked struct {
	t           *testing.T
	destination targettest.Destination
	table       string

	mu       sync.Mutex
	snapshot target.Snapshot
}

func newTracked(t *testing.T) *tracked {
	k := &tracked{t: t, destination: direct(t, create(t, postgres(t)))}
	c := &k.destination.Config
	k.table = c.Settings.Postgres.Table + "_occupied"
	c.Settings.Postgres.OccupiedTable = k.table
	c.Occupied = func(context.Context) (target.Snapshot, error) {
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.snapshot, nil
	}
	return k
}

func (k *tracked) setState(seq uint64, channels ...target.OccupiedChannel) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.snapshot = target.Snapshot{Seq: seq, Channels: channels}
}

// lead opens the target as a new leader does.
func (k *tracked) lead(changes ...func(*target.Config)) target.Target {
	to := k.destination.Open(k.t, changes...)
	var running sync.WaitGroup
	running.Go(func() { to.(target.Runner).Run(k.t.Context()) })
	k.t.Cleanup(running.Wait)
	return to
}

func (k *tracked) send(to target.Target, records ...target.Record) {
	k.t.Helper()
	if err := to.Send(k.t.Context(), records); err != nil {
		k.t.Fatal(err)
	}
}

func (k *tracked) differs(want ...string) error {
	if got := tableRows(k.t, k.table); !slices.Equal(got, want) {
		return fmt.Errorf("the table has %q, want %q", got, want)
	}
	return nil
}

func (k *tracked) expect(want ...string) {
	k.t.Helper()
	if err := k.differs(want...); err != nil {
		k.t.Fatal(err)
	}
}

func (k *tracked) await(want ...string) {
	k.t.Helper()
	eventually(k.t, func() error { return k.differs(want...) })
}

func event(seq uint64, kind, channel string) target.Record {
	r := targettest.Event{Channel: channel, Seq: seq}.Record()
	r.Type = kind
	return r
}

func TestOccupiedTableAppliesEachEventOnce(t *testing.T) {
	k := newTracked(t)
	k.setState(10, target.OccupiedChannel{Name: "old", Seq: 7})
	to := k.lead()
	k.await("old 7") // without any event

	k.send(to, event(3, "occupied", "gone"), event(5, "vacated", "old"))
	k.expect("old 7") // both are older than the snapshot
	first := event(11, "occupied", "a")
	k.send(to, first, event(12, "occupied", "nul\x00"), event(13, "occupied", "b"), event(14, "vacated", "b"), event(15, "vacated", "old"))
	k.expect("a 11", "nul\ufffd00 12")
	k.send(to, event(17, "vacated", "a"))
	k.send(k.destination.Open(t), first) // a late duplicate from a former leader
	k.expect("nul\ufffd00 12")
	k.send(to, event(16, "occupied", "parked"), event(0, "occupied", "sample"))
	k.expect("nul\ufffd00 12", "parked 16")
}

func TestOccupiedTableIsReplacedWhenEventsAreMissing(t *testing.T) {
	k := newTracked(t)
	k.setState(2, target.OccupiedChannel{Name: "a", Seq: 1}, target.OccupiedChannel{Name: "b", Seq: 2})
	to := k.lead()
	k.await("a 1", "b 2")

	k.setState(9, target.OccupiedChannel{Name: "b", Seq: 8}, target.OccupiedChannel{Name: "c", Seq: 9})
	k.send(to, target.Record{ID: "gap-3-9", Type: target.TypeGap, Body: []byte("{}")})
	k.await("b 8", "c 9")

	k.setState(10, target.OccupiedChannel{Name: "c", Seq: 9})
	execute(t, "DROP TABLE "+k.table)
	k.send(to, event(10, "vacated", "b"))
	k.await("c 9")

	// After a restore from a backup, sequence numbers are used again.
	k.setState(1, target.OccupiedChannel{Name: "a", Seq: 1})
	restored := k.lead()
	k.await("a 1")
	k.send(restored, event(2, "occupied", "d"))
	k.expect("a 1", "d 2")
}

// TestOccupiedTableSeesAFormerLeadersLateCommit holds the first leader's transaction open until the second one waits for it.
func TestOccupiedTableSeesAFormerLeadersLateCommit(t *testing.T) {
	k := newTracked(t)
	k.setState(1, target.OccupiedChannel{Name: "z", Seq: 1})
	first := k.lead()
	k.await("z 1")
	blocker, err := postgres(t).Connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer blocker.Close(context.Background())
	if _, err := blocker.Exec(t.Context(), "BEGIN; LOCK "+k.table+" IN SHARE MODE").ReadAll(); err != nil {
		t.Fatal(err)
	}
	sent := make(chan error, 2)
	batches := [][]target.Record{{event(2, "occupied", "a")}, {event(2, "occupied", "a"), event(3, "vacated", "a")}}
	for i, to := range []target.Target{first, k.destination.Open(t)} {
		go func() { sent <- to.Send(t.Context(), batches[i]) }()
		eventually(t, func() error {
			if waiting := execute(t, "SELECT pid FROM pg_locks WHERE NOT granted"); len(waiting) != i+1 {
				return fmt.Errorf("%d transactions are waiting, want %d", len(waiting), i+1)
			}
			return nil
		})
	}
	blocker.Close(t.Context())
	for range batches {
		if err := <-sent; err != nil {
			t.Error(err)
		}
	}
	k.expect("z 1")
}

func TestPostgresRoleNeedsNoCreatePrivilege(t *testing.T) {
	d := direct(t, create(t, postgres(t)))
	table := d.Config.Settings.Postgres.Table
	role, _, _ := strings.Cut(table, ".")
	execute(t, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'; GRANT USAGE ON SCHEMA %[1]s TO %[1]s", role, password))
	limited := d.Open(t, func(c *target.Config) { c.Settings.Username, c.TLS, c.URL = role, nil, c.URL+"?sslmode=disable" })
	batch := []target.Record{event(1, "occupied", "a")}
	if err := limited.Send(t.Context(), batch); target.ClassOf(err) != target.Setup {
		t.Fatalf("got %v, want a setup error while the table is missing", err)
	}
	if err := d.Open(t).Send(t.Context(), batch); err != nil {
		t.Fatal(err)
	}
	execute(t, "GRANT INSERT ON "+table+" TO "+role+"; ALTER TABLE "+table+" ADD CHECK (channel <> 'bad')")
	if err := limited.Send(t.Context(), []target.Record{event(2, "occupied", "bad")}); target.ClassOf(err) != target.Refused {
		t.Errorf("got %v, want the constraint to refuse the event", err)
	}
	if err := limited.Send(t.Context(), []target.Record{event(3, "occupied", "b")}); err != nil {
		t.Error(err)
	}
}
