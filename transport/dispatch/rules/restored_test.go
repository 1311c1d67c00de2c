package rules

import (
	"reflect"
	"testing"

	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
)

func TestRestoreNotesOnlyRulesWithLaterDates(t *testing.T) {
	apps := []tables.Row{{Key: "a", Value: []byte(`{"rules":[{"id":"right","created":100},{"id":"wrong","created":101}]}`)}, {Key: "unreadable"}}
	webhooks := []tables.Row{{Key: "b", Value: []byte(`[{"prefix":"p-","starts":{"members":{},"state":{"since_ms":200}}}]`)}}
	want := []tables.Put{dispatch.OwedRestore("a/wrong", 101), dispatch.OwedRestore("b/p-state", 200)}
	if got := OwedRestores(apps, webhooks, 100); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
