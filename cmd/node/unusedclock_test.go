package node

import (
	"testing"

	"innkeeper/cmd/node/internal/displacement"
	"innkeeper/raftstore"
)

func TestWrongDateLeavesNoUserData(t *testing.T) {
	if hasUserData(map[string][]raftstore.Row{displacement.Table: {{Key: "spans"}}}) {
		t.Error("a node whose clock has gone back would not leave its unused cluster")
	}
}
