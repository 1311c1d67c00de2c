package tenancy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

func TestFollow(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	old, keys := now.Add(-RetentionPeriod).UnixMilli(), NewClaim("", []string{"shop.a:1", "shop.b:2"}).Keys
	configured := Record{State: Configured, Account: "a", Keys: keys}
	retained := Record{State: Retained, Account: "a", SinceMs: old}
	recent := Record{State: Retained, Account: "a", SinceMs: old + 1000}
	deleted := Record{State: Deleted, Account: "a", SinceMs: old}
	unused := Record{State: Deleted, Account: "a", SinceMs: old, Unused: true}
	gone := Files{Applied: true, Agreed: true}
	of := func(account string, keys ...string) Files {
		return Files{Apps: map[string]Claim{"shop": NewClaim(account, keys)}, Applied: true, Agreed: true}
	}
	for name, c := range map[string]struct {
		record  Record
		seen    sighting
		want    State
		account string
	}{
		"a new app":                        {Record{}, sighting{files: of("a")}, Configured, "a"},
		"new keys":                         {configured, sighting{files: of("a", "shop.a:3")}, Configured, "a"},
		"a move to another account":        {configured, sighting{files: of("b", "shop.c:3", "shop.b:2")}, Configured, "b"},
		"a move of an app without keys":    {configured, sighting{files: of("b")}, Configured, "b"},
		"another account and other keys":   {configured, sighting{files: of("b", "shop.a:3")}, Retained, "a"},
		"missing from the leader's file":   {configured, sighting{}, Configured, "a"},
		"missing from the applied file":    {configured, sighting{files: gone}, Retained, "a"},
		"also created at run time":         {configured, sighting{files: gone, atRunTime: true}, Idle, "a"},
		"back for the same account":        {retained, sighting{files: of("a"), unclaimed: witnessPeriod}, Configured, "a"},
		"back for another account":         {retained, sighting{files: of("b"), unclaimed: witnessPeriod}, Retained, "a"},
		"restored at run time, and in use": {retained, sighting{files: of("b"), atRunTime: true}, Retained, "a"},
		"back at run time":                 {retained, sighting{files: gone, atRunTime: true, unclaimed: witnessPeriod}, Idle, "a"},
		"within the period":                {recent, sighting{files: gone, unclaimed: witnessPeriod}, Retained, "a"},
		"after the period":                 {retained, sighting{files: gone, unclaimed: witnessPeriod}, Removing, "a"},
		"after a restore or a clock jump":  {retained, sighting{files: gone, unclaimed: time.Hour}, Retained, "a"},
		"on the word of one node's file":   {retained, sighting{files: Files{Applied: true}, unclaimed: witnessPeriod}, Retained, "a"},
		"restored without a file":          {retained, sighting{files: Files{Agreed: true}, unclaimed: witnessPeriod}, Retained, "a"},
		"deleted during an upgrade":        {deleted, sighting{files: gone}, Deleted, "a"},
		"deleted, after the period":        {deleted, sighting{files: Files{Agreed: true}, unclaimed: witnessPeriod}, Removing, "a"},
		"deleted, and in an older file":    {deleted, sighting{files: of("a")}, Configured, "a"},
		"deleted, and in another's file":   {deleted, sighting{files: of("b"), unclaimed: witnessPeriod}, Deleted, "a"},
		"deleted, and in a later file":     {unused, sighting{files: of("a"), unclaimed: witnessPeriod}, Deleted, "a"},
		"about to be deleted":              {deleted, sighting{atRunTime: true}, Deleted, "a"},
		"created again by an older node":   {deleted, sighting{files: gone, atRunTime: true, unclaimed: witnessPeriod}, Idle, "a"},
		"back during its removal":          {Record{State: Removing, Account: "a"}, sighting{files: of("a")}, Removing, "a"},
	} {
		c.seen.now = now
		if got := c.record.follow("shop", c.seen); got.State != c.want || got.Account != c.account {
			t.Errorf("%s: got %+v, want %q of account %s", name, got, c.want, c.account)
		}
	}
}

// world is one log, whose table "data" has a row for each app.
type world struct {
	*Service
	log *tablestest.Log

	mu      sync.Mutex
	files   Files
	failure error   // of the store
	removal Removal // the last one that the store has seen
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) deleteData(ctx context.Context, r Removal) error {
	return r.DeleteRows(ctx, w.log, "data", w.log.Scan("data", tables.Range{Prefix: r.App}))
}

func (w *world) hasData() bool {
	_, ok := w.log.Row("data", "shop")
	return ok
}

func newWorld(t *testing.T) *world {
	w, records := &world{log: tablestest.New()}, &Records{}
	w.log.Put(t.Context(), tables.Put{Table: "data", Key: "shop", Value: []byte("first")})
	w.Service = New(Config{
		Log: w.log, Records: records, Logger: slog.New(slog.DiscardHandler),
		Stores: []Store{{Name: "definition", Remove: func(context.Context, Removal) error { return nil }}, {Name: "data", Remove: func(ctx context.Context, r Removal) (err error) {
			if w.locked(func() { w.removal, err = r, w.failure }); err != nil {
				return err
			}
			return w.deleteData(ctx, r)
		}}},
		Survey: func(context.Context, string) (Activity, error) {
			return Activity{LatestMs: time.Now().UnixMilli()}, nil
		},
		Files: func() (files Files, _ error) {
			w.locked(func() { files = w.files })
			return files, nil
		},
		FilesVersion: func() uint64 { return w.log.TableVersion(Table) },
		Served:       func(context.Context, string) error { return nil },
		AtRunTime:    func(string) bool { return false },
		CaughtUp:     func() bool { return true },
		Spread:       func(context.Context, string, uint64) error { return nil },
		Leads: func() bool {
			rows, _ := w.log.Rows(Table)
			records.Update(tables.Changes{Written: rows, Complete: true})
			return true
		},
	})
	return w
}

// lead runs a new leader for some time.
func (w *world) lead(t *testing.T, d time.Duration) {
	const passes = 200
	l := newLeader(w.Service)
	for range passes {
		time.Sleep(d / passes)
		w.cfg.Leads()
		l.work(t.Context())
	}
}

func TestRemovalReportsResumesAndIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t), t.Context()
		w.failure = errors.New("the disk is full")
		if err := w.Begin(ctx, "shop", func() (string, error) { return "a", nil }); err != nil {
			t.Fatal(err)
		}
		w.lead(t, 10*time.Second)
		if err := w.Admit(ctx, "shop", "a"); err == nil || !strings.Contains(err.Error(), "step 3 of 3, data: the disk is full") {
			t.Fatalf("during the removal, Admit returned %v", err)
		}
		ofFormerLeader := w.removal

		w.failure = nil
		w.lead(t, 10*time.Second)
		if r, _ := w.read("shop"); w.hasData() || r.Incarnation() != 2 || w.Admit(ctx, "shop", "b") != nil {
			t.Fatalf("after the removal, the record is %+v", r)
		}

		w.log.Put(ctx, tables.Put{Table: "data", Key: "shop", Value: []byte("second")})
		if err := w.deleteData(ctx, ofFormerLeader); err == nil || !w.hasData() {
			t.Errorf("a former leader has deleted data of the next incarnation, or has not noticed: %v", err)
		}
	})
}

func TestRetainedDataOutlivesAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.files = Files{Apps: map[string]Claim{"shop": {Account: "a"}}}
		w.lead(t, time.Minute)
		w.files = Files{Applied: true, Agreed: true}
		w.lead(t, time.Minute)
		time.Sleep(2 * RetentionPeriod)
		if w.lead(t, time.Hour); !w.hasData() {
			t.Fatal("the data was removed an hour after the outage")
		}
		if w.lead(t, witnessPeriod+time.Hour); w.hasData() {
			t.Error("the data is never removed")
		}
	})
}

func TestStoredPostponedDeletionIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t), t.Context()
		w.files = Files{Agreed: true}
		w.log.Put(ctx, tables.Put{Table: Table, Key: "shop", Value: fmt.Appendf(nil, `{"state":"deleted","account":"a","since_ms":%d}`, time.Now().UnixMilli())})
		w.lead(t, time.Hour)
		if !w.cfg.Records.Of("shop").Withholds(Claim{Account: "a"}) || !w.hasData() {
			t.Fatal("a new app of a file is served with the deleted app's data, or the data is gone without a command")
		}
		admitted := make(chan error, 1)
		go func() { admitted <- w.Admit(ctx, "shop", "b") }()
		w.lead(t, admitTimeout/2)
		if err := <-admitted; err != nil || w.hasData() {
			t.Errorf("creating an app with the ID has returned %v; data left: %v", err, w.hasData())
		}
	})
}

func TestRemovalIgnoresClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, offset := newWorld(t), 2*time.Hour
		w.cfg.Survey = func(context.Context, string) (Activity, error) { // the clock is corrected after the first survey
			ms := time.Now().Add(offset).UnixMilli()
			offset = 0
			return Activity{LatestMs: ms}, nil
		}
		if err := w.Begin(t.Context(), "shop", func() (string, error) { return "a", nil }); err != nil {
			t.Fatal(err)
		}
		if w.lead(t, time.Minute); w.hasData() || w.removal.Incarnation != 1 {
			t.Errorf("data left: %v, removal %+v", w.hasData(), w.removal)
		}
	})
}

func TestWaitingAppIsRecordedWithTheEndOfTheRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, claim := newWorld(t), NewClaim("b", []string{"shop.a:1"})
		if err := w.Begin(t.Context(), "shop", func() (string, error) { return "a", nil }); err != nil {
			t.Fatal(err)
		}
		w.files = Files{Apps: map[string]Claim{"shop": claim}}
		l := newLeader(w.Service)
		l.advance(t.Context(), "shop")
		time.Sleep(settlePeriod)
		l.advance(t.Context(), "shop")
		if r, _ := w.read("shop"); r.State != Configured || r.Account != "b" || r.Keys != claim.Keys || r.Incarnation() != 2 {
			t.Errorf("the record is %+v", r)
		}
	})
}
