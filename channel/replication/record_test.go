package replication

import (
	"bytes"
	"testing"

	"innkeeper/channel/frame"
)

func TestRepartitionIsRecordedUntilAnotherNodeIsInSync(t *testing.T) {
	a, b := Replica{GatewayID: frame.GatewayID{Node: "a"}}, Replica{GatewayID: frame.GatewayID{Node: "b"}}
	first := Record{Epoch: 5, InSync: []Replica{a}, RepartitionedAt: "100"}
	for name, c := range map[string]struct {
		inSync []Replica
		want   Offset
	}{
		"the same owner": {[]Replica{a}, "100"},
		"a replica":      {[]Replica{a, b}, ""},
		"another owner":  {[]Replica{b}, ""},
	} {
		next := first.successor(6, c.inSync, "200")
		if got, ok := DecodeRecord(next.Append(nil)); !ok || got.RepartitionedAt != c.want || got.FormerUntil != next.FormerUntil {
			t.Errorf("%s: %+v is read as %+v, want the time %q", name, next, got, c.want)
		}
	}
	// Older releases stop reading after the list of former replicas, which must be empty.
	older := Record{Epoch: first.Epoch, InSync: first.InSync}
	if row := first.Append(nil); !bytes.HasPrefix(row, append(older.Append(nil), 0, 0)) {
		t.Errorf("the row is %q", row)
	}
}
