package raftstoretest

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore"
)

// LogContains reports whether an entry on a disk that is not in use contains a text.
func LogContains(t *testing.T, disk raftstore.Disk, text string) bool {
	logs, _, done, err := raftstore.OpenLog(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	first, err := logs.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	var entry raft.Log
	for i := first; logs.GetLog(i, &entry) == nil; i++ {
		if bytes.Contains(entry.Data, []byte(text)) {
			return true
		}
	}
	return false
}
