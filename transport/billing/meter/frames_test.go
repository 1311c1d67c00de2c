package meter

import (
	"bytes"
	"fmt"
	"maps"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// minutesOfApp makes every other app dense.
func minutesOfApp(app int) int { return [...]int{1, denseRecords, denseRecords - 1, 20}[app%4] }

func recordsOfApps(apps int) (records []byte) {
	row := (&Row{Samples: 60, Counters: Counters{InboundREST: 1}}).append(nil)
	for app := range apps {
		for minute := range int64(minutesOfApp(app)) {
			records = appendRecord(records, &record{fmt.Appendf(nil, "a/%03d", app), past{minute * minuteMs, 1, row}}, 0, minute > 0)
		}
	}
	return records
}

// countedFile is the only file of an archive. It counts the bytes that are read.
type countedFile struct {
	intact, local []byte
	read          int
}

func (f *countedFile) Close() error { return nil }

func (f *countedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.read += len(p)
	return bytes.NewReader(f.local).ReadAt(p, offset)
}

func (f *countedFile) expectMinutes(t *testing.T, series string, want int) {
	t.Helper()
	log := newTableLog()
	log.put(Put{Table: TableBlocks, Key: blockKey{buckets: 1}.String(), Value: BlockFile{}.Reference()})
	a := NewArchive(log)
	a.OpenFile = func(BlockFile) (OpenedFile, error) { return f, nil }
	a.ReadFile = func(BlockFile) ([]byte, error) {
		f.read += rowMax
		return f.intact, nil
	}
	list, _, err := a.Find(Query{Series: series, ToMs: maxMs, Limit: 100})
	if err != nil || len(list) != want || want > 0 && list[0].Row.Counters[InboundREST] != 1 {
		t.Fatalf("%s has %d minutes, want %d with one message: %v", series, len(list), want, err)
	}
}

func TestQueryReadsOneFrame(t *testing.T) {
	const apps = 1000
	records := recordsOfApps(apps)
	value := CompressBlock(records)
	if whole, err := decompressBlock(nil, value); err != nil || len(whole) != len(records) {
		t.Fatalf("the block has %d of %d bytes: %v", len(whole), len(records), err)
	}
	for app := range apps {
		name := fmt.Sprintf("a/%03d", app)
		for series, want := range map[string]int{name: minutesOfApp(app), name + "x": 0, "a/": 0} {
			file := countedFile{intact: value, local: value}
			file.expectMinutes(t, series, want)
			if want < denseRecords && file.read > headBytes+len(value)/4 {
				t.Fatalf("%s has read %d bytes", series, file.read)
			}
		}
	}
}

// Frames have no feature level. Releases 0.4 to 0.6 decode a whole block with these options, and accept its series in any order.
func TestReleasedDecoderReadsFrames(t *testing.T) {
	released, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(4*rowMax))
	if err != nil {
		t.Fatal(err)
	}
	defer released.Close()
	count := func(records []byte) map[string]int {
		counts := map[string]int{}
		if err := eachRecord(records, 0, func(r record) { counts[fmt.Sprint(r)]++ }); err != nil {
			t.Fatal(err)
		}
		return counts
	}
	records := recordsOfApps(1000)
	decoded, err := released.DecodeAll(CompressBlock(records)[1:], nil)
	if err != nil || !maps.Equal(count(decoded), count(records)) {
		t.Errorf("the block has other records: %v", err)
	}
}

func TestDamagedFrameIsReadFromAnIntactFile(t *testing.T) {
	value := CompressBlock(recordsOfApps(100))
	for i := range value {
		changed := bytes.Clone(value)
		changed[i] ^= 4
		for _, local := range [][]byte{changed, value[:i]} {
			(&countedFile{intact: value, local: local}).expectMinutes(t, "a/040", 1)
		}
	}
}

func FuzzFrameDirectory(f *testing.F) {
	f.Add(CompressBlock(recordsOfApps(100)), "a/040")
	f.Fuzz(func(t *testing.T, head []byte, series string) {
		if offset, length, ok := locateFrame(head, series); ok && (offset < directoryOffset || length < 0 || length > rowMax) {
			t.Fatalf("the frame has %d bytes at %d", length, offset)
		}
	})
}
