package admin

import (
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// relayedNodes returns the relay of node a in a cluster in which a and b store messages.
func relayedNodes() *Relay {
	relays := map[string]*Relay{}
	for node, sums := range map[string][]StoredSum{
		"a": {{App: "shop", Namespace: "chat", Bytes: 1}, {App: "shop", Namespace: "orders", Bytes: 20}},
		"b": {{App: "shop", Namespace: "chat", Bytes: 300}, {App: "demo", Bytes: 4000}},
	} {
		relays[node] = &Relay{Self: node, Ask: func(ctx context.Context, to string, request []byte) ([]byte, error) {
			if relays[to] == nil {
				return nil, errors.New("no link")
			}
			return relays[to].Answer(ctx, request)
		}}
		relays[node].Offer(Routes(Config{Gatherer: prometheus.NewRegistry(), Stored: &Stored{Node: node, List: func(string) *StoredStats { return &StoredStats{Sums: sums} }}}))
	}
	return relays["a"]
}

func TestStoredBytesOfAllNodes(t *testing.T) {
	relay, want := relayedNodes(), map[string]int64{"shop": 321, "demo": 4000}
	if got, complete := relay.StoredBytes(t.Context(), []string{"b"}, []string{"shop", "demo"}); !complete || !maps.Equal(got, want) {
		t.Errorf("got %v, complete %v; want %v", got, complete, want)
	}
	if got, complete := relay.StoredBytes(t.Context(), []string{"b", "down"}, []string{"shop", "demo"}); complete || !maps.Equal(got, want) {
		t.Errorf("with a node that is down: got %v, complete %v; want an incomplete %v", got, complete, want)
	}
}

func TestOnlyRegisteredRoutesAreRelayed(t *testing.T) {
	relay := relayedNodes()
	for _, request := range []string{"GET /backup", "GET /backup/messages", "POST /messages/delete?app=shop&channel=a", "POST /cluster/drain", ""} {
		if answer, err := relay.Answer(t.Context(), []byte(request)); err == nil {
			t.Errorf("%q was answered with %q", request, answer)
		}
	}
}
