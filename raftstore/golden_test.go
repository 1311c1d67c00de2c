package raftstore

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/raftstore/internal/fsm"
)

var update = flag.Bool("update", false, "write golden files and fuzz seeds anew")

// golden compares b with a file of testdata, kept as hex so that changes can be read. What is in such a file has been
// written by a released version and must decode forever: add files, never change them.
func golden(t *testing.T, name string, b []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", name+".hex")
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(hexLines(b)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := readHex(t, path)
	if !bytes.Equal(b, want) {
		t.Errorf("%s: encodes as\n%swant\n%s", name, hexLines(b), hexLines(want))
	}
	return want
}

func readHex(t testing.TB, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	b, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	must(t, err)
	return b
}

func hexLines(b []byte) string {
	var s strings.Builder
	for ; len(b) > 32; b = b[32:] {
		fmt.Fprintf(&s, "%x\n", b[:32])
	}
	fmt.Fprintf(&s, "%x\n", b)
	return s.String()
}

// seed gives a fuzz test its corpus, and writes it to testdata when told to.
func seed(f *testing.F, seeds ...[]byte) {
	for i, b := range seeds {
		f.Add(b)
		if *update {
			dir := filepath.Join("testdata", "fuzz", f.Name())
			os.MkdirAll(dir, 0o755)
			text := fmt.Sprintf("go test fuzz v1\n[]byte(%q)\n", b)
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("seed-%d", i)), []byte(text), 0o644); err != nil {
				f.Fatal(err)
			}
		}
	}
}

func TestGoldenAnswers(t *testing.T) {
	b := golden(t, "answer-verdicts", appendVerdicts(nil, []fsm.RecordResult{{Outcome: fsm.OutcomeDone, Last: 5}, {Outcome: fsm.OutcomeEpochOver, Last: 0}, {Outcome: fsm.OutcomeGap, Last: 300}}))
	if verdicts, err := decodeAnswer(b); err != nil || len(verdicts) != 3 || verdicts[2] != (fsm.RecordResult{Outcome: fsm.OutcomeGap, Last: 300}) {
		t.Errorf("got %v, %v", verdicts, err)
	}
	b = golden(t, "answer-not-leader", appendRefusal(nil, &NotLeaderError{"node-b"}))
	if _, err := decodeAnswer(b); err == nil || err.Error() != "not the leader; the leader is node-b" {
		t.Errorf("got %v", err)
	}
	b = golden(t, "answer-newest", appendNewest(nil, 300))
	if seq, err := decodeNewest(b); err != nil || seq != 300 {
		t.Errorf("got %d, %v", seq, err)
	}
	for _, other := range [][]byte{nil, {statusNewest}, {statusNewest, 1, 2}, appendVerdicts(nil, nil), appendRefusal(nil, ErrClosed)} {
		if _, err := decodeNewest(other); !errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("%x: got %v", other, err)
		}
	}
	v := golden(t, "answer-table", appendTableVerdict(nil, fsm.TableResult{Version: 300, Exists: true}))
	if got, err := decodeTableVerdict(v); err != nil || got != (fsm.TableResult{Version: 300, Exists: true}) {
		t.Errorf("got %+v, %v", got, err)
	}
	b = golden(t, "answer-unknown", appendRefusal(nil, ErrUnknownOutcome))
	if _, err := decodeAnswer(b); err == nil {
		t.Error("no error")
	}
}
