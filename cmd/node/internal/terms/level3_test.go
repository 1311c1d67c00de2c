package terms

import (
	"strings"
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/protocol/protocoltest"
	"innkeeper/transport/auth"
)

func TestNewTargetsWaitForOlderNodes(t *testing.T) {
	s := Schema{Features: protocoltest.WithOlder(protocol.Level2)}
	for url, refused := range map[string]bool{"http://127.0.0.1:1": false, "kafka://127.0.0.1:1/t": true} {
		_, problems := s.Rule(&auth.App{ID: "demo"}, map[string]any{"id": "r", "source": "channel.state", "target": map[string]any{"url": url}})
		if (len(problems) > 0) != refused || refused && !strings.Contains(problems[0].Message, "node n2 runs an older version, which does not support a rule that delivers to Kafka") {
			t.Errorf("%s: %v", url, problems)
		}
	}
}
