package workers

import (
	"fmt"
	"slices"
	"testing"

	"innkeeper/cluster/tables"
)

func TestManyDeletionsBecomeOneForAllChannels(t *testing.T) {
	var changes tables.Changes
	for version := uint64(100); version > 0; version-- {
		changes.Written = append(changes.Written, tables.Row{Version: version, Value: fmt.Appendf(nil, `{"app":"a","channel":"c%d"}`, version)})
	}
	var d deletions
	d.update(changes)
	if e := d.after("a", 98); e.Version != 100 || !slices.Equal(e.Channels, []string{"c99", "c100"}) {
		t.Errorf("a group that lacks two deletions gets %+v", e)
	}
	if e := d.after("a", 99-keptDeletions); e.Version != 100 || e.Channels != nil {
		t.Errorf("a group that is far behind gets %+v", e)
	}
	if d.after("a", 100).Version != 0 || d.after("b", 0).Version != 0 {
		t.Error("a group without new deletions gets an erasure")
	}
}
