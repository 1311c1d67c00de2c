package usagefiles

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
)

// world is a cluster of three voters in which node a leads. The test calls Step itself.
type world struct {
	*testing.T
	log     *tablestest.Log
	keepers map[string]*Keeper
	now     time.Time
}

type member struct {
	*world
	name string
}

func (m member) Leads() bool  { return m.name == "a" }
func (m member) Term() uint64 { return 1 }
func (m member) Voters() int  { return 3 }

func (m member) Others() (list []string) {
	for name := range m.keepers {
		if name != m.name {
			list = append(list, name)
		}
	}
	return list
}

func (m member) Ask(_ context.Context, node string, request []byte) ([]byte, error) {
	return m.keepers[node].Files().Answer(request)
}

// newWorld has one closed minute, as the first release stored it.
func newWorld(t *testing.T, names ...string) *world {
	w := &world{T: t, log: tablestest.New(), keepers: map[string]*Keeper{}, now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}
	key := fmt.Sprintf("m/a/shop/%013d/%016x", w.now.Add(-time.Hour).UnixMilli(), 1)
	if _, err := w.log.Put(t.Context(), tables.Put{Table: meter.TableRows, Key: key, Value: []byte{1, 1, 1, 0, 7, 0, 0, 0, 0, 0}}); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		w.start(name, t.TempDir())
	}
	return w
}

func (w *world) start(name, dir string) {
	w.keepers[name] = New(Config{
		Log: w.log, Cluster: member{w, name}, Dir: dir, Memory: 1, Retention: meter.DefaultRetention, Compacted: func() {}, Logger: slog.New(slog.DiscardHandler),
	})
}

func (w *world) step(names ...string) {
	w.Helper()
	for _, name := range names {
		w.now = w.now.Add(compactEvery)
		if err := w.keepers[name].Step(w.Context(), w.now); err != nil {
			w.Fatal(err)
		}
	}
}

// where reports where the minute is.
func (w *world) where(want string) {
	w.Helper()
	got := "row"
	if rows, _ := w.log.Rows(meter.TableBlocks); len(rows) == 1 {
		_, inline, _ := meter.FileOf(meter.Stored{Key: rows[0].Key, Value: rows[0].Value})
		got = map[bool]string{true: "block", false: "file"}[inline]
	}
	if rows, _ := w.log.Rows(meter.TableRows); got != want || (len(rows) == 1) != (got == "row") {
		w.Fatalf("the minute is in a %s, want a %s; %d rows", got, want, len(rows))
	}
}

func (w *world) Rows(table string) ([]meter.Stored, uint64) {
	return w.keepers["a"].rows(table), w.log.TableVersion(table)
}
func (w *world) Scan(table, prefix, after string) []meter.Stored {
	return slices.DeleteFunc(w.keepers["a"].rows(table), func(row meter.Stored) bool { return !strings.HasPrefix(row.Key, prefix) || row.Key <= after })
}
func (w *world) Version(table string) uint64 { return w.log.TableVersion(table) }

func (w *world) read(name string) error {
	archive := meter.NewArchive(w)
	archive.ReadFile = w.keepers[name].Files().Read
	list, _, err := archive.Find(meter.Query{Series: "a/shop", ToMs: w.now.UnixMilli(), Limit: 10})
	if err == nil && (len(list) != 1 || list[0].Row.Channels.Peak != 7) {
		err = fmt.Errorf("got %+v", list)
	}
	return err
}

func (w *world) files(name string) []string {
	list, _ := filepath.Glob(filepath.Join(w.keepers[name].c.Dir, "*-*"))
	return list
}

func TestBlocksLeaveTheLogOnlyWhenAllHaveThem(t *testing.T) {
	w := newWorld(t, "a")
	w.step("a", "a")
	w.where("block") // one of three is no majority
	w.start("b", t.TempDir())
	w.start("c", t.TempDir())
	w.step("b", "a")
	w.where("block")
	w.step("c", "a")
	w.where("file")
	if err := w.read("c"); err != nil {
		t.Error(err)
	}
}

func TestNothingIsCompactedTooEarly(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.keepers["a"].c.Memory = DefaultMemory
	w.step("a")
	w.where("row")
}

func TestLostAndDamagedFilesAreFetched(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.step("a", "b", "a")
	w.where("file")
	w.start("c", t.TempDir())
	if err := w.read("c"); err != nil {
		t.Errorf("before the new node has the file: %v", err)
	}
	w.step("c")
	damage := func(name string) {
		if err := os.WriteFile(w.files(name)[0], []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	damage("a")
	damage("b")
	w.step("a")
	delete(w.keepers, "c")
	if err := w.read("b"); err != nil {
		t.Errorf("after the scrub: %v", err)
	}
	damage("a")
	if err := w.read("a"); err == nil || !strings.Contains(err.Error(), "no running node has an intact copy") {
		t.Errorf("without any copy: %v", err)
	}
	if err := w.keepers["a"].Step(t.Context(), w.now); err == nil || w.keepers["a"].Missing() != 1 {
		t.Errorf("%d files are reported missing: %v", w.keepers["a"].Missing(), err)
	}
}

func TestFilesExpireByClockAndLog(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.step("a", "b", "a")
	before := w.now
	w.now = w.now.AddDate(1, 0, 0)
	if w.step("b"); len(w.files("b")) != 1 {
		t.Error("a wrong clock deleted a file that is in use")
	}
	rows, _ := w.log.Rows(meter.TableBlocks)
	if _, err := w.log.Delete(t.Context(), meter.TableBlocks, rows[0].Key); err != nil {
		t.Fatal(err)
	}
	if w.step("b"); len(w.files("b")) != 0 {
		t.Error("an expired file was kept")
	}
	w.now = before
	if w.step("a"); len(w.files("a")) != 1 {
		t.Error("an incomplete log deleted a file that has not expired")
	}
}
