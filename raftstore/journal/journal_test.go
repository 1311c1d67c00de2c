package journal

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"testing"
)

type memFile struct{ content []byte }

func (f *memFile) WriteAt(b []byte, offset int64) (int, error) {
	f.content = append(f.content, make([]byte, max(0, int(offset)+len(b)-len(f.content)))...)
	return copy(f.content[offset:], b), nil
}
func (*memFile) Sync() error  { return nil }
func (*memFile) Close() error { return nil }

// filled returns a journal with obsolete records, and three current ones of one, two and one pages.
func filled(t testing.TB) (content []byte, key Key, entries []Entry) {
	f := &memFile{}
	w, err := Create(f)
	for i := uint64(1); err == nil; i++ {
		err = w.Append(i, [][]byte{[]byte("obsolete")})
	}
	if !errors.Is(err, ErrFull) || len(f.content) != Size {
		t.Fatalf("filling the journal: %v, %d bytes", err, len(f.content))
	}
	w.Rewind()
	for i, size := range []int{10, PageSize, 10} {
		e := Entry{uint64(500 + i), bytes.Repeat([]byte{byte('a' + i)}, size)}
		if err := w.Append(e.Index, [][]byte{e.Data}); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, e)
	}
	return f.content, w.Key(), entries
}

func TestTornTailIsNotDamage(t *testing.T) {
	content, key, all := filled(t)
	for _, c := range []struct {
		about  string
		at     int
		want   []Entry
		damage bool
	}{
		{"an obsolete record", 5*PageSize + 3, all, false},
		{"padding", 2*PageSize - 1, all, false},
		{"the last record", 4*PageSize + 30, all[:2], false},
		{"the first record", PageSize + 30, all[1:], true},
		{"a generation", PageSize + 8, all[1:], true},
		{"a length", 2*PageSize + 23, []Entry{all[0], all[2]}, true},
		{"the second page of a record", 3 * PageSize, []Entry{all[0], all[2]}, true},
		{"the header", 9, all, true},
	} {
		changed := bytes.Clone(content)
		changed[c.at] ^= 0x10
		if got, err := Read(changed, key, true); (err != nil) != c.damage || !reflect.DeepEqual(got, c.want) {
			t.Errorf("a flipped bit in %s: %d entries and %v; want %d, damage %v", c.about, len(got), err, len(c.want), c.damage)
		}
	}
}

func TestKeySelectsRecords(t *testing.T) {
	content, key, _ := filled(t)
	if got, err := Read(content, key.Next(), true); got != nil || err != nil {
		t.Errorf("after the entries were moved: %d entries, %v", len(got), err)
	}
	for _, stale := range []Key{{key.File, key.Generation - 1}, {key.File + 2, key.Generation}, {}} {
		for _, required := range []bool{true, false} {
			if _, err := Read(content, stale, required); err == nil {
				t.Errorf("key %v, required %v: the records of %v were ignored", stale, required, key)
			}
		}
	}
	encoded := key.Encode()
	if got := DecodeKey(encoded); got != key {
		t.Errorf("decoded %v, want %v", got, key)
	}
	if encoded[9] ^= 1; DecodeKey(encoded) != (Key{}) {
		t.Error("a damaged key was accepted")
	}
}

func FuzzRead(f *testing.F) {
	content, key, all := filled(f)
	content = content[:6*PageSize]
	f.Add(uint16(PageSize+20), []byte{0xff, 0xff, 0xff, 0xff}, uint16(0))
	f.Add(uint16(0), []byte{}, uint16(PageSize+5))
	f.Fuzz(func(t *testing.T, at uint16, patch []byte, cut uint16) {
		changed := bytes.Clone(content)
		copy(changed[int(at)%len(changed):], patch)
		got, err := Read(changed[:len(changed)-int(cut)%len(changed)], key, true)
		for i, e := range got {
			if n := e.Index - all[0].Index; n >= uint64(len(all)) || !reflect.DeepEqual(e, all[n]) || err == nil && n != uint64(i) {
				t.Fatalf("entry %d is %s, with the error %v", i, fmt.Sprintf("%.40v", e), err)
			}
		}
	})
}
