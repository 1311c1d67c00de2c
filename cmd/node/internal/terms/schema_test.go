package terms

import (
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/protocol/protocoltest"
	"innkeeper/transport/auth"
)

// TestTimeoutsForOlderNodes: a rule that nodes of the first release cannot read is refused while there are any.
func TestTimeoutsForOlderNodes(t *testing.T) {
	for _, tc := range []struct {
		timeout string
		older   int
		refused bool
	}{{"10s", protocol.Level1, true}, {"4s", protocol.Level1, true}, {"3s", protocol.Level1, false}, {"10s", 0, false}} {
		s := Schema{Features: protocoltest.WithOlder(tc.older)}
		_, problems := s.Rule(&auth.App{ID: "demo"}, map[string]any{
			"id": "state", "source": "channel.state", "target": map[string]any{"url": "http://127.0.0.1:1", "timeout": tc.timeout},
		})
		if refused := len(problems) == 1 && problems[0].Field == "target.timeout"; refused != tc.refused || !refused && len(problems) > 0 {
			t.Errorf("%+v: %v", tc, problems)
		}
	}
}
