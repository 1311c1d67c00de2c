package terms

import (
	"testing"

	"innkeeper/transport/auth"
)

// TestTimeoutsForOlderNodes: a rule that nodes of the first release cannot read is refused while there are any.
func TestTimeoutsForOlderNodes(t *testing.T) {
	for _, tc := range []struct {
		timeout, older string
		refused        bool
	}{{"10s", "n1", true}, {"4s", "n1", true}, {"3s", "n1", false}, {"10s", "", false}} {
		s := Schema{Older: func() string { return tc.older }}
		_, problems := s.Rule(&auth.App{ID: "demo"}, map[string]any{
			"id": "state", "source": "channel.state", "target": map[string]any{"url": "http://127.0.0.1:1", "timeout": tc.timeout},
		})
		if refused := len(problems) == 1 && problems[0].Field == "target.timeout"; refused != tc.refused || !refused && len(problems) > 0 {
			t.Errorf("%+v: %v", tc, problems)
		}
	}
}
