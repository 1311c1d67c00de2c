package raftstore

import (
	"bufio"
	"bytes"
	"testing"

	"innkeeper/raftstore/internal/fsm"
)

func FuzzForward(f *testing.F) {
	seed(f,
		appendVerdicts(nil, []fsm.RecordResult{{Outcome: fsm.OutcomeDone, Last: 5}, {Outcome: fsm.OutcomeGap, Last: 300}}),
		appendRefusal(nil, &NotLeaderError{"n"}), appendRefusal(nil, ErrClosed),
		[]byte{forwardRecords, forwardVersion}, []byte{forwardInit, forwardVersion, 1},
		appendTableVerdict(nil, fsm.TableResult{Version: 7, Exists: true}),
	)
	f.Fuzz(func(t *testing.T, b []byte) {
		splitForward(b)
		decodeTableVerdict(b)
		verdicts, err := decodeAnswer(b)
		if err == nil && len(b) > 0 {
			if got, err := decodeAnswer(appendVerdicts(nil, verdicts)); err != nil || len(got) != len(verdicts) {
				t.Fatalf("does not read back: %v", err)
			}
		}
	})
}

// FuzzBackup holds that what is taken for a backup is one.
func FuzzBackup(f *testing.F) {
	b := bytes.NewBuffer(backupOf(f, livedState(f)))
	seed(f, b.Bytes()[len(backupMagic):b.Len()-32], b.Bytes()[len(backupMagic):b.Len()/2])
	f.Fuzz(func(t *testing.T, b []byte) {
		info, s, err := decodeBackup(bufio.NewReader(bytes.NewReader(b)), nil)
		if err == nil && (s.Events().LastSeq() != info.LastSeq || s.Cluster().ID != info.ClusterID) {
			t.Fatalf("%+v is not what is in it", info)
		}
	})
}
