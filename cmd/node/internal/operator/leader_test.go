package operator

import (
	"errors"
	"strings"
	"testing"

	"innkeeper/raftstore"
	"innkeeper/transport/admin"
)

// TestWhereTheLeaderIs: clients are sent to the leader, unless the address would lead them back to the node that they asked.
func TestWhereTheLeaderIs(t *testing.T) {
	for name, c := range map[string]struct {
		leader, own, its string
		want             string // "" for a refusal
	}{
		"other hosts":                       {"n2", "10.0.0.1:8180", "10.0.0.2:8180", "10.0.0.2:8180"},
		"other hosts, all addresses":        {"n2", "0.0.0.0:8180", "0.0.0.0:8180", "10.0.0.2:8180"},
		"one machine":                       {"n2", "127.0.0.1:8180", "127.0.0.1:8181", "127.0.0.1:8181"},
		"one machine, several addresses":    {"n2", "127.0.0.1:8180", "127.0.0.2:8180", "127.0.0.2:8180"},
		"this node is open, the leader not": {"n2", "0.0.0.0:8180", "127.0.0.1:8180", "127.0.0.1:8180"},
		"the default on several hosts":      {"n2", "127.0.0.1:8180", "127.0.0.1:8180", ""},
		"localhost on several hosts":        {"n2", "127.0.0.1:8180", "localhost:8180", ""},
	} {
		err := atLeader("n1", c.leader, []raftstore.Member{{Node: "n1", Admin: c.own, Cluster: "10.0.0.1:7900"}, {Node: "n2", Admin: c.its, Cluster: "10.0.0.2:7900"}})
		refusal, refused := errors.AsType[*admin.Refusal](err)
		if refused != (c.want == "") {
			t.Errorf("%s: got %v", name, err)
			continue
		}
		if refused {
			if text := refusal.Error(); !strings.Contains(text, "the leader is n2 on the host 10.0.0.2") || !strings.Contains(text, "run the command there") {
				t.Errorf("%s: %s", name, text)
			}
		} else if e, _ := errors.AsType[*admin.Elsewhere](err); e.Admin != c.want {
			t.Errorf("%s: at %q, want %q", name, e.Admin, c.want)
		}
	}
	if e, _ := errors.AsType[*admin.Elsewhere](atLeader("n1", "n1", []raftstore.Member{{Node: "n1", Admin: "127.0.0.1:8180"}})); e == nil || e.Leader != "" || e.Admin != "" {
		t.Errorf("a leader that is about to begin: %+v", e)
	}
}
