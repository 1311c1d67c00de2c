package fsm

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"innkeeper/cluster/wire"
)

// do applies a table command the way the log does.
func (s *State) do(t failer, c TableChange) TableResult {
	t.Helper()
	b := c.append(nil)
	if err := CheckCommand(b); err != nil {
		t.Fatal(err)
	}
	r, placed, err := s.Apply(b)
	v, ok := r.(TableResult)
	if err != nil || placed || !ok {
		t.Fatalf("%+v: %v, %v, %v", c, r, placed, err)
	}
	return v
}

func rowsOf(s *State, table string) string {
	tb := s.tables.byName[table]
	if tb == nil {
		return "none"
	}
	f := tb.freeze(table)
	text := ""
	for _, r := range f.Rows() {
		text += fmt.Sprintf("%s=%s/%d@%d ", r.Key, r.Value, r.ExpireMs, r.Version)
	}
	return text
}

func TestTableRules(t *testing.T) {
	s := New()
	put := func(key, value string, ifAbsent bool, expireMs, nowMs int64) TableResult {
		t.Helper()
		return s.do(t, TableChange{Put: Put{"t", key, []byte(value), ifAbsent, expireMs, false}, NowMs: nowMs})
	}
	for i, c := range []struct {
		got  TableResult
		want TableResult
		rows string
	}{
		{put("a", "1", false, 0, 10), TableResult{1, false}, ""},
		{put("a", "2", false, 0, 10), TableResult{2, false}, ""},
		{put("a", "3", true, 0, 10), TableResult{2, true}, ""},  // is there
		{put("a", "2", true, 0, 10), TableResult{2, false}, ""}, // the same once more
		{put("b", "1", true, 20, 11), TableResult{3, false}, ""},
		{put("b", "2", true, 30, 19), TableResult{3, true}, ""},
		{put("b", "2", true, 30, 20), TableResult{5, false}, ""}, // the old one has expired
		{put("c", "1", false, 40, 5), TableResult{6, false}, ""}, // a clock that goes back
		{put("d", "1", false, 20, 5), TableResult{6, false}, ""}, // too late for it
		{put("c", "1", false, 20, 5), TableResult{7, false}, ""}, // and now it is over
		{s.do(t, TableChange{Put: Put{Table: "t", Key: "a"}, NowMs: 21, Remove: true}), TableResult{8, false}, ""},
		{s.do(t, TableChange{Put: Put{Table: "t", Key: "a"}, NowMs: 21, Remove: true}), TableResult{8, false}, ""},
		{s.do(t, TableChange{Put: Put{Table: "u", Key: "a"}, NowMs: 21, Remove: true}), TableResult{0, false}, ""},
	} {
		if c.got != c.want {
			t.Errorf("step %d: %+v, want %+v", i, c.got, c.want)
		}
	}
	if got, want := rowsOf(s, "t"), "b=2/30@5 "; got != want {
		t.Errorf("rows %q, want %q", got, want)
	}
	s.do(t, TableChange{Put: Put{Table: "other", Key: "x"}, NowMs: 30}) // any table's command moves the clock
	if got := rowsOf(s, "t"); got != "" {
		t.Errorf("rows %q, want none", got)
	}
}

// The same commands give the same bytes, also by way of a snapshot at any place, and what a snapshot froze stays.
func TestTablesFollowFromTheLog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := New(), New()
		now := int64(1000)
		var frozen *Snapshot
		var was []byte
		for i := range rapid.IntRange(1, 60).Draw(t, "commands") {
			now += rapid.Int64Range(-5, 20).Draw(t, "time")
			c := TableChange{NowMs: now, Remove: rapid.IntRange(0, 4).Draw(t, "remove") == 0}
			c.Table = rapid.SampledFrom([]string{"t", "u"}).Draw(t, "table")
			c.Key = fmt.Sprint(rapid.IntRange(0, 20).Draw(t, "key"))
			if !c.Remove {
				c.Value = []byte(fmt.Sprint(i))
				c.IfAbsent = rapid.Bool().Draw(t, "absent")
				c.ExpireMs = rapid.SampledFrom([]int64{0, now + 30, now + 3, now - 3}).Draw(t, "expire")
			}
			if va, vb := a.do(t, c), b.do(t, c); va != vb {
				t.Fatalf("%+v and %+v", va, vb)
			}
			for name, tb := range a.tables.byName {
				f := tb.freeze(name)
				if len(f.Rows()) != tb.rows.Len() {
					t.Fatalf("table %s counts %d rows and has %d", name, tb.rows.Len(), len(f.Rows()))
				}
			}
			switch rapid.IntRange(0, 9).Draw(t, "then") {
			case 0:
				r, err := Load(bytes.NewReader(snapshotBytes(t, b)))
				if err != nil {
					t.Fatal(err)
				}
				b = r
			case 1:
				frozen, was = a.Snapshot(), snapshotBytes(t, a)
			}
		}
		if !bytes.Equal(snapshotBytes(t, a), snapshotBytes(t, b)) {
			t.Fatal("states differ")
		}
		if frozen != nil {
			var again bytes.Buffer
			if err := frozen.Encode(&again, nil); err != nil || !bytes.Equal(again.Bytes(), was) {
				t.Fatalf("a snapshot changed behind its back: %v", err)
			}
		}
	})
}

// Rows that are written again and again leave no trail.
func TestTablesForgetOldTimes(t *testing.T) {
	s := New()
	for i := range 20_000 {
		s.do(t, TableChange{Put: Put{"t", "key", []byte("v"), false, int64(1_000_000 + i), false}, NowMs: 1})
	}
	if n := len(s.tables.expiries); n > 1100 {
		t.Errorf("%d times are kept for one row", n)
	}
}

func TestGoldenTables(t *testing.T) {
	s := New()
	for i, c := range []struct {
		name string
		c    TableChange
	}{
		{"table-put", TableChange{Put: Put{"nonces", "app.key nonce", []byte{0, 1, 254, 255}, true, 1_700_000_300_000, false}, NowMs: 1_700_000_000_000}},
		{"table-put-plain", TableChange{Put: Put{"apps", "app", []byte("{}"), false, 0, false}, NowMs: 1_700_000_000_001}},
		{"table-put-other", TableChange{Put: Put{"apps", "app2", []byte("{}"), false, 0, false}, NowMs: 1_700_000_000_002}},
		{"table-delete", TableChange{Put: Put{Table: "apps", Key: "app2"}, NowMs: 1_700_000_000_003, Remove: true}},
	} {
		b := golden(t, filepath.Join("commands", c.name), c.c.append(nil))
		s.index = uint64(i + 1)
		if _, _, err := s.Apply(b); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
	}
	if got, want := rowsOf(s, "apps")+rowsOf(s, "nonces"), "app={}/0@1 app.key nonce=\x00\x01\xfe\xff/1700000300000@1 "; got != want {
		t.Errorf("rows %q, want %q", got, want)
	}
	b := golden(t, "snapshot-tables", snapshotBytes(t, s))
	r, err := Load(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(snapshotBytes(t, r), b) || r.tables.byName["apps"].version != 3 {
		t.Error("snapshot reads back as another")
	}
}

func TestTableBounds(t *testing.T) {
	for name, c := range map[string]TableChange{
		"no table":       {Put: Put{Key: "k"}},
		"no key":         {Put: Put{Table: "t"}},
		"no key, delete": {Put: Put{Table: "t"}, Remove: true},
		"long name":      {Put: Put{Table: string(make([]byte, maxTableName+1)), Key: "k"}},
		"long key":       {Put: Put{Table: "t", Key: string(make([]byte, maxTableKey+1))}},
		"long value":     {Put: Put{Table: "t", Key: "k", Value: make([]byte, maxTableValue+1)}},
	} {
		if CheckCommand(c.append(nil)) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func FuzzTables(f *testing.F) {
	put := TableChange{Put: Put{"t", "k", []byte("v"), true, 5, false}, NowMs: 3}
	s := New()
	s.do(f, put)
	snap := snapshotBytes(f, s)
	seed(f, put.append(nil), (&TableChange{Put: Put{Table: "t", Key: "k"}, Remove: true}).append(nil), snap)
	f.Fuzz(func(t *testing.T, b []byte) {
		s := New()
		if d := (wire.Reader{Rest: b}); d.Byte() == frameTables {
			s.tables.loadClock(d.Rest)
		} else {
			s.tables.load(b, nil)
		}
		s.do(t, put)
		whole := snapshotBytes(t, s)
		if r, err := Load(bytes.NewReader(whole)); err != nil || !bytes.Equal(snapshotBytes(t, r), whole) {
			t.Fatalf("does not read back: %v", err)
		}
	})
}
