package definition

import (
	"testing"
	"time"

	"innkeeper/channel"
	"innkeeper/transport/auth"
)

// TestPersistedNamespaces: what Ably's words mean that apps made with POST /apps use.
func TestPersistedNamespaces(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, c := range []struct {
		given auth.Namespace
		want  channel.Persist
	}{
		{auth.Namespace{ID: "x"}, channel.Persist{}},
		{auth.Namespace{ID: "x", Persisted: true}, channel.Persist{Age: 72 * time.Hour}},
		{auth.Namespace{ID: "x", PersistLast: true}, channel.Persist{Age: year, Count: 1, Last: year}},
		{auth.Namespace{ID: "x", Persisted: true, PersistLast: true}, channel.Persist{Age: 72 * time.Hour, Last: year}},
	} {
		ns, err := decodeNamespace(c.given)
		if err != nil {
			t.Fatal(err)
		}
		if got := Persist(ns); got != c.want {
			t.Errorf("%+v keeps %+v, want %+v", c.given, got, c.want)
		}
	}
}
