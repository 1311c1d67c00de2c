package wholenode

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	library "innkeeper/packaging/libraries/go/backend"
)

func TestReceiverGetsVacatedAfterAccessHasEnded(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		admin := func(a *nodetest.App, method, path, body string) {
			_, err := a.Admin(method, path, body)
			a.Must(err)
		}
		for name, end := range map[string]func(*nodetest.App){
			"suspended": func(a *nodetest.App) { admin(a, "PATCH", "/v1/accounts/"+a.ID, `{"status":"suspended"}`) },
			"disabled":  func(a *nodetest.App) { a.Change("PATCH", "", `{"status":"disabled"}`) },
			"deleted":   func(a *nodetest.App) { a.Change("DELETE", "", "") },
			"revoked":   func(a *nodetest.App) { a.Change("POST", keyPath(a)+"/revoke", "") },
			"narrowed":  func(a *nodetest.App) { a.Change("PATCH", keyPath(a), `{"capability":{"other":["publish"]}}`) },
		} {
			c.Go(name, func(a *nodetest.App) {
				admin(a, "POST", "/v1/accounts", `{"id":"`+a.ID+`"}`)
				admin(a, "POST", "/v1/accounts/"+a.ID+"/apps", `{"id":"`+a.ID+`"}`)
				a.Key = a.CreateKey(`{"*":["*"]}`)
				events := make(chan string, 10)
				var deployed atomic.Value
				deploy := func() {
					handler, err := library.Receive(library.ReceiveConfig{
						Secrets: []string{rewindSecret}, Key: a.Key, URLs: []string{a.URL("")},
						HTTPClient: &http.Client{Transport: a.HTTP.Transport}, Logger: slog.New(slog.DiscardHandler),
					}, func(_ context.Context, e library.Event) error {
						events <- e.Type
						return nil
					})
					a.Must(err)
					deployed.Store(handler)
				}
				expect := func(want string) {
					select {
					case got := <-events:
						a.Expect(got, want)
					case <-time.After(nodetest.Patience):
						a.Fatalf("no %s has arrived", want)
					}
				}
				deploy()
				a.Backend.HandleFunc("/"+name, func(w http.ResponseWriter, r *http.Request) { deployed.Load().(http.Handler).ServeHTTP(w, r) })
				a.Change("POST", "/rules", `{"source":"channel.state","target":{"url":"http://`+nodetest.BackendAddr+"/"+name+`","secrets":["`+rewindSecret+`"]}}`)
				a.MustOpen("ably/websocket", nodetest.User{ID: "ann", WithKey: true}, "room")
				expect("occupied")
				deploy()
				end(a)
				expect("vacated")
			})
		}
	})
}
