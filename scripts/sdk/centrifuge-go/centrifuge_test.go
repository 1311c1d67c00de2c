// Package centrifugego uses github.com/centrifugal/centrifuge-go, unmodified, against the nodes that centrifuge.test.mjs starts. It is a
// module of its own so that the server does not depend on the SDK.
package centrifugego

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/centrifugal/centrifuge-go"
)

const patience = time.Minute

func token(user string) string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q}`, user))
	mac := hmac.New(sha256.New, []byte(os.Getenv("INNKEEPER_TOKEN_SECRET")))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func collect[T any]() (events chan T, handler func(T)) {
	events = make(chan T, 100)
	return events, func(e T) { events <- e }
}

func next[T any](t *testing.T, events <-chan T) (e T) {
	t.Helper()
	select {
	case e = <-events:
	case <-time.After(patience):
		t.Fatalf("no %T arrived", e)
	}
	return e
}

func TestJSON(t *testing.T)     { session(t, centrifuge.NewJsonClient) }
func TestProtobuf(t *testing.T) { session(t, centrifuge.NewProtobufClient) }

func session(t *testing.T, newClient func(string, centrifuge.Config) *centrifuge.Client) {
	addresses := strings.Fields(os.Getenv("INNKEEPER_ADDRESSES"))
	if len(addresses) < 2 {
		t.Fatal("INNKEEPER_ADDRESSES is not set: run node --test centrifuge.test.mjs in scripts/sdk")
	}
	open := func(node int, user string, options centrifuge.SubscriptionConfig) (*centrifuge.Client, *centrifuge.Subscription) {
		client := newClient("ws://"+addresses[node]+"/connection/websocket",
			centrifuge.Config{Token: token(user), ReadTimeout: patience, WriteTimeout: patience, HandshakeTimeout: patience})
		t.Cleanup(client.Close)
		sub, err := client.NewSubscription("room:go-"+t.Name(), options)
		must(t, err)
		must(t, client.Connect())
		return client, sub
	}
	payload := func(letter string) string {
		return `"` + strings.Repeat("привет ", 20) + letter + strings.Repeat(" 世界", 20) + `"`
	}

	ann, listening := open(0, "ann", centrifuge.SubscriptionConfig{JoinLeave: true, Delta: centrifuge.DeltaTypeFossil})
	subscribed, onSubscribed := collect[centrifuge.SubscribedEvent]()
	publications, onPublication := collect[centrifuge.PublicationEvent]()
	joins, onJoin := collect[centrifuge.JoinEvent]()
	listening.OnSubscribed(onSubscribed)
	listening.OnPublication(onPublication)
	listening.OnJoin(onJoin)
	must(t, listening.Subscribe())
	next(t, subscribed)
	next(t, joins)
	bob, talking := open(1, "bob", centrifuge.SubscriptionConfig{})
	must(t, talking.Subscribe())
	if join := next(t, joins); join.User != "bob" {
		t.Errorf("join of %q", join.User)
	}

	publish := func(letters ...string) {
		for _, letter := range letters {
			_, err := talking.Publish(t.Context(), []byte(payload(letter)))
			must(t, err)
		}
	}
	offset := uint64(0)
	receive := func(letters ...string) {
		for _, letter := range letters {
			offset++
			if p := next(t, publications); string(p.Data) != payload(letter) || p.Offset != offset || p.Info.User != "bob" {
				t.Fatalf("got %s at offset %d, want %s at %d", p.Data, p.Offset, letter, offset)
			}
		}
	}
	publish("é", "è")
	receive("é", "è")
	if presence, err := listening.Presence(t.Context()); err != nil || len(presence.Clients) != 2 {
		t.Errorf("presence: %+v, %v", presence, err)
	}

	must(t, ann.Disconnect())
	publish("a", "b")
	must(t, ann.Connect())
	if e := next(t, subscribed); !e.Recovered {
		t.Errorf("not recovered: %+v", e)
	}
	publish("c")
	receive("a", "b", "c")

	if history, err := talking.History(t.Context(), centrifuge.WithHistoryLimit(3)); err != nil || len(history.Publications) != 3 || history.Offset != 5 {
		t.Errorf("history: %+v, %v", history, err)
	}
	_, err := bob.Publish(t.Context(), "log:other", []byte("1"))
	if refusal, ok := errors.AsType[*centrifuge.Error](err); !ok || refusal.Code != 103 {
		t.Errorf("a forbidden publish: %v", err)
	}
}
