package rest

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/web/standing"
)

// absent is a Backend whose owners cannot be reached, but for those of one channel.
type absent struct {
	fakeBackend
	reached string
}

func (b *absent) Publish(ctx context.Context, app, name string, p frame.Publish) (frame.Published, error) {
	if name == b.reached {
		return b.fakeBackend.Publish(ctx, app, name, p)
	}
	<-ctx.Done()
	return frame.Published{}, ctx.Err()
}

func (b *absent) StartPublish(ctx context.Context, app, name string, p frame.Publish) (func() (frame.Published, error), error) {
	return func() (frame.Published, error) { return b.Publish(ctx, app, name, p) }, nil
}

func (b *absent) Presence(ctx context.Context, _, _ string, _ frame.PresenceQuery) (frame.PresencePage, error) {
	<-ctx.Done()
	return frame.PresencePage{}, ctx.Err()
}

// TestCutOff: what waits for the cluster ends soon after the lease, with a status at which SDKs try another node. A batch
// does so as a whole, unless some of it was published: that must not be published again.
func TestCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watch := standing.NewWatch()
		h := New(Config{Backend: &absent{reached: "near"}, Watch: watch, Keys: auth.NewKeys([]auth.Key{
			{App: "demo", ID: "root", Secret: "secret", Capability: auth.AllowAll()},
		})})
		batch := func(names string) string { return `{"channels":[` + names + `],"messages":{"data":"x"}}` }
		for _, tc := range []struct {
			method, path, body string
			want               int
		}{
			{"POST", "/channels/a/messages", `{"data":"x"}`, 503},
			{"GET", "/channels/a/presence", "", 503},
			{"GET", "/presence?channels=a,b&v=3", "", 503},
			{"POST", "/messages?v=3", batch(`"a","b"`), 503},
			{"POST", "/messages?v=3", batch(`"a","near"`), 201},
			{"POST", "/channels/near/messages", `{"data":"x"}`, 201},
			{"POST", "/channels/a/messages", `{"data":`, 400},
		} {
			watch.Set(true)
			for _, when := range []string{"on the way", "cut off"} {
				began := time.Now()
				go watch.Set(false)
				w := do(h, tc.method, tc.path, tc.body, "Authorization: "+basic("demo.root:secret"))
				if w.Code != tc.want || tc.want == 503 && w.Header().Get("X-Ably-Errorcode") != "50003" {
					t.Errorf("%s: %s %s: %d %s, want %d", when, tc.method, tc.path, w.Code, w.Body, tc.want)
				}
				if took := time.Since(began); took > standing.Patience || when == "cut off" && tc.want == http.StatusServiceUnavailable && took > 0 {
					t.Errorf("%s: %s %s took %v", when, tc.method, tc.path, took)
				}
			}
		}
	})
}
