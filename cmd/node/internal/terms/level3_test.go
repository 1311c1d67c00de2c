package terms

import (
	"errors"
	"strings"
	"testing"

	"innkeeper/transport/auth"
)

func TestNewTargetsWaitForOlderNodes(t *testing.T) {
	s := Schema{Older: func() string { return "" }, Level3: func(feature string) error { return errors.New(feature + " needs an upgrade of n2") }}
	for url, refused := range map[string]bool{"http://127.0.0.1:1": false, "kafka://127.0.0.1:1/t": true} {
		_, problems := s.Rule(&auth.App{ID: "demo"}, map[string]any{"id": "r", "source": "channel.state", "target": map[string]any{"url": url}})
		if (len(problems) > 0) != refused || refused && !strings.Contains(problems[0].Message, "Kafka needs an upgrade of n2") {
			t.Errorf("%s: %v", url, problems)
		}
	}
}
