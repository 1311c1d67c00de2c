//go:build integration

package backends

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/node/config"
)

// TestLargeMessages publishes messages of 1 and 2 MiB, and then a small one. A target receives each message that its server allows and a
// gap item in place of each other one, in order.
func TestLargeMessages(t *testing.T) {
	const delivered, skipped = "delivered", "too large"
	wants := map[string][]string{
		"lambda":    {delivered, delivered, delivered},
		"kafka":     {delivered, skipped, delivered},
		"jetstream": {delivered, skipped, delivered},
		"amqp":      {delivered, skipped, delivered},
		"sqs":       {skipped, skipped, delivered}, // the limit of 1 MiB includes the envelope
		"kinesis":   {skipped, skipped, delivered}, // likewise
	}
	destinations := allDestinations(t)
	const retention = 9 * time.Second // a rule skips an oversized message after a third of this time
	t.Setenv("INNKEEPER_CHANNELS_RETENTION", retention.String())
	app := config.App{Limits: config.LimitSet{"messageSize": {Hard: 2 << 20}}}
	for name, d := range destinations {
		if name == "kafka" {
			d.Target.Kafka.MaxMessageBytes = BrokerMaxBytes
		}
		if wants[name] != nil {
			app.Rules = append(app.Rules, config.Rule{ID: name, Source: "channel.message", Target: d.Target})
		}
	}
	nodes, _ := startApp(t, 1, app)

	var texts []string
	for _, size := range []int{1 << 20, 2 << 20, 100} {
		random := make([]byte, size) // so that compression does not bring it below a limit
		rand.Read(random)
		texts = append(texts, base64.RawURLEncoding.EncodeToString(random)[:size])
	}
	// On a slow machine, the messages can expire before they are delivered. They are then published again, to a new channel.
	var channel string
	var published time.Time
	for _, rule := range app.Rules {
		eventually(t, func() error {
			if time.Since(published) > 2*retention {
				published = time.Now()
				channel = fmt.Sprint("large:", published.UnixMilli())
				for _, text := range texts {
					if status, body := request(t, "POST", appKey+"@"+nodes[0].Client+"/channels/"+channel+"/messages", `{"data":"`+text+`"}`); status != http.StatusCreated {
						return fmt.Errorf("publishing %d bytes: status %d: %s", len(text), status, body)
					}
				}
			}
			bodies, err := destinations[rule.ID].Read(t.Context())
			var got []string
			for i, body := range bodies {
				switch {
				case !bytes.Contains(body, []byte(channel)), slices.ContainsFunc(bodies[:i], func(b []byte) bool { return bytes.Equal(b, body) }):
				case bytes.Contains(body, []byte(`"reason":"too large`)):
					got = append(got, skipped)
				case len(got) < len(texts) && strings.Contains(string(body), texts[len(got)]):
					got = append(got, delivered)
				default:
					got = append(got, fmt.Sprintf("%.200s", body))
				}
			}
			if !slices.Equal(got, wants[rule.ID]) {
				return errors.Join(err, fmt.Errorf("%s: got %q, want %q", rule.ID, got, wants[rule.ID]))
			}
			return nil
		})
	}
}
