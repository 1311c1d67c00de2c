package wholenode

import (
	"errors"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/packaging/libraries/go/backend"
)

func TestUsersDoNotReceiveTheTextOfAnError(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), "")
		defer c.answer(backend.AnswerConfig{MaxAttempts: 1}, func(m *backend.Message) (any, error) {
			cause := errors.New("the password is hunter2")
			if m.Text() == "final" {
				return nil, &backend.FinalError{Message: "No.", Err: cause}
			}
			return nil, cause
		})()
		received := collect(viewWithAbly(c.App, chatChannel), 10*time.Second)
		c.ask("error", "final")
		text := received()
		c.Expect(text, `\"reason\":\"error\"`, `\"message\":\"No.\"`)
		text += c.rest("GET", "/channels/"+chatChannel+"/messages", "")
		if strings.Contains(text, "hunter2") {
			c.Fatalf("a user has received the error: %s", text)
		}
	})
}
