package api_test

import (
	"slices"
	"testing"

	"innkeeper/cluster/tables"
)

// A limit that is removed takes with it how it stood, and leaves that of others.
func TestRemovedLimitForgetsItsLevel(t *testing.T) {
	const table = "limit-levels"
	w := newWorld(t)
	w.ask("PATCH", "/apps/demo/limits", `{"channels":{"hard":5},"connections":{"hard":5}}`, 200)
	for _, key := range []string{"app/demo/channels", "app/demo/connections", "account/acme/channels"} {
		if _, err := w.log.Put(t.Context(), tables.Put{Table: table, Key: key, Value: []byte{2}}); err != nil {
			t.Fatal(err)
		}
	}
	left := func(after string, want ...string) {
		t.Helper()
		var keys []string
		rows, _ := w.log.Rows(table)
		for _, r := range rows {
			keys = append(keys, r.Key)
		}
		if !slices.Equal(keys, want) {
			t.Errorf("after %s the levels of %q are left, want %q", after, keys, want)
		}
	}
	w.ask("PATCH", "/apps/demo/limits", `{"channels":null}`, 200)
	left("the limit was removed", "account/acme/channels", "app/demo/connections")
	w.ask("DELETE", "/apps/demo/limits", "", 204)
	left("all were removed", "account/acme/channels")
}
