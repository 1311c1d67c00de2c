// Package ablygo uses github.com/ably/ably-go, unmodified, against the server that go.test.mjs starts. It is a module of its
// own so that the server does not depend on the SDK.
package ablygo

import (
	"context"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ably/ably-go/ably"
)

// options are those of the quick start; only key and host are ours.
func options(t *testing.T, more ...ably.ClientOption) []ably.ClientOption {
	port, err := strconv.Atoi(os.Getenv("INNKEEPER_PORT"))
	if err != nil {
		t.Fatal("INNKEEPER_PORT is not set: run node --test go.test.mjs in scripts/sdk")
	}
	return append([]ably.ClientOption{
		ably.WithKey(os.Getenv("INNKEEPER_KEY")), ably.WithClientID("me"),
		ably.WithEndpoint("127.0.0.1"), ably.WithPort(port), ably.WithTLS(false), ably.WithInsecureAllowBasicAuthWithoutTLS(),
	}, more...)
}

// connect returns a client that is connected.
func connect(t *testing.T, more ...ably.ClientOption) *ably.Realtime {
	t.Helper()
	client := try(ably.NewRealtime(append(options(t, more...), ably.WithAutoConnect(false))...))(t)
	t.Cleanup(client.Close)
	connected := make(chan struct{}, 1)
	client.Connection.Once(ably.ConnectionEventConnected, func(ably.ConnectionStateChange) { connected <- struct{}{} })
	client.Connect()
	next(t, connected)
	return client
}

func try[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func next[T any](t *testing.T, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-time.After(15 * time.Second):
		t.Fatal("nothing came in 15 s")
		panic("unreachable")
	}
}

// formats runs a test in JSON and in msgpack, each on a channel of its own.
func formats(t *testing.T, test func(t *testing.T, name string, format ably.ClientOption)) {
	for format, binary := range map[string]bool{"json": false, "msgpack": true} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			test(t, "go:"+t.Name(), ably.WithUseBinaryProtocol(binary))
		})
	}
}

func TestQuickStart(t *testing.T) {
	formats(t, func(t *testing.T, name string, format ably.ClientOption) {
		ctx := t.Context()
		client := connect(t, format)
		channel := client.Channels.Get(name)
		heard := make(chan *ably.Message, 10)
		try(channel.SubscribeAll(ctx, func(m *ably.Message) { heard <- m }))(t)
		must(t, channel.Publish(ctx, "test-event", "hello world"))
		if m := next(t, heard); m.Name != "test-event" || m.Data != "hello world" || m.ClientID != "me" {
			t.Fatalf("got %v", m)
		}
		entered := make(chan *ably.PresenceMessage, 10)
		try(channel.Presence.SubscribeAll(ctx, func(m *ably.PresenceMessage) { entered <- m }))(t)
		must(t, channel.Presence.Enter(ctx, "I'm here!"))
		if m := next(t, entered); m.ClientID != "me" || m.Data != "I'm here!" {
			t.Fatalf("got %v", m)
		}
		if there := try(channel.Presence.Get(ctx))(t); len(there) != 1 {
			t.Fatalf("present are %v", there)
		}
		if got := history(t, channel.History()); !slices.Equal(got, []any{"hello world"}) {
			t.Fatalf("history is %v", got)
		}
	})
}

// A subscriber starts at a time or inside a batch, while publishes continue. The backlog has more than one page.
func TestCatchUp(t *testing.T) {
	formats(t, func(t *testing.T, name string, format ably.ClientOption) {
		const batches, size = 40, 30
		ctx := t.Context()
		publisher := connect(t, format).Channels.Get(name)
		echoed := make(chan *ably.Message, 2*batches*size)
		try(publisher.SubscribeAll(ctx, func(m *ably.Message) { echoed <- m }))(t)
		publish := func(from, to int) error {
			for ; from < to; from++ {
				var batch []*ably.Message
				for i := range size {
					batch = append(batch, &ably.Message{Data: strconv.Itoa(from*size + i)})
				}
				if err := publisher.PublishMultiple(ctx, batch); err != nil {
					return err
				}
			}
			return nil
		}
		must(t, publish(0, batches))
		first, second := next(t, echoed), next(t, echoed)
		published := make(chan error, 1)
		go func() { published <- publish(batches, batches+10) }()
		for after, from := range map[string]int{strconv.FormatInt(first.Timestamp, 10): 0, second.Serial: 2} {
			heard := make(chan *ably.Message, 2*batches*size)
			try(connect(t, format).Channels.Get(name, ably.ChannelWithParams("after", after)).SubscribeAll(ctx, func(m *ably.Message) { heard <- m }))(t)
			for want := from; want < (batches+10)*size; want++ {
				if m := next(t, heard); m.Data != strconv.Itoa(want) {
					t.Fatalf("after %s: got %v, want %d", after, m.Data, want)
				}
			}
		}
		must(t, next(t, published))
	})
}

func history(t *testing.T, request ably.HistoryRequest) (data []any) {
	t.Helper()
	pages := try(request.Pages(t.Context()))(t)
	for pages.Next(t.Context()) {
		for _, m := range pages.Items() {
			data = append(data, m.Data)
		}
	}
	must(t, pages.Err())
	return data
}

func TestREST(t *testing.T) {
	formats(t, func(t *testing.T, name string, format ably.ClientOption) {
		ctx := t.Context()
		client := try(ably.NewREST(options(t, format)...))(t)
		if now := try(client.Time(ctx))(t); time.Since(now).Abs() > time.Minute {
			t.Fatalf("the time is %v", now)
		}
		channel := client.Channels.Get(name)
		for _, data := range []string{"one", "two", "three"} {
			must(t, channel.Publish(ctx, "count", data))
		}
		if got := history(t, channel.History(ably.HistoryWithLimit(2), ably.HistoryWithDirection(ably.Forwards))); !slices.Equal(got, []any{"one", "two", "three"}) {
			t.Fatalf("history is %v", got)
		}
		if d := try(channel.Status(ctx))(t); d.ChannelId != name || !d.Status.IsActive {
			t.Fatalf("the status is %+v", d)
		}
		stats := try(client.Stats(ably.StatsWithUnit(ably.PeriodHour)).Pages(ctx))(t)
		stats.Next(ctx)
		must(t, stats.Err())
	})
}

func TestTokens(t *testing.T) {
	formats(t, func(t *testing.T, name string, format ably.ClientOption) {
		issuer := try(ably.NewREST(options(t, format)...))(t)
		asked := make(chan struct{}, 10)
		// The server asks for a new token 30 s before this one expires.
		client := connect(t, format, ably.WithKey(""), ably.WithAuthCallback(func(ctx context.Context, _ ably.TokenParams) (ably.Tokener, error) {
			asked <- struct{}{}
			return issuer.Auth.RequestToken(ctx, &ably.TokenParams{ClientID: "me", TTL: 32000, Capability: `{"go:*":["*"]}`})
		}))
		id := client.Connection.ID()
		next(t, asked)
		next(t, asked)
		must(t, client.Channels.Get(name).Publish(t.Context(), "after", "renewal"))
		if got := client.Connection.ID(); got != id {
			t.Fatalf("the connection %s became %s", id, got)
		}
	})
}

func TestMessagesChange(t *testing.T) {
	formats(t, func(t *testing.T, name string, format ably.ClientOption) {
		ctx := t.Context()
		channel := connect(t, format).Channels.Get(name)
		heard := make(chan *ably.Message, 10)
		try(channel.SubscribeAll(ctx, func(m *ably.Message) { heard <- m }))(t)
		sent := try(channel.PublishWithResult(ctx, "note", "draft"))(t)
		next(t, heard)
		try(channel.UpdateMessage(ctx, &ably.Message{Serial: *sent.Serial, Data: "final"}))(t)
		if m := next(t, heard); m.Action != ably.MessageActionUpdate || m.Data != "final" || m.Serial != *sent.Serial {
			t.Fatalf("got %v", m)
		}
		if m := try(channel.GetMessage(ctx, *sent.Serial))(t); m.Data != "final" {
			t.Fatalf("it is now %v", m)
		}
	})
}

func TestDeltas(t *testing.T) {
	formats(t, func(t *testing.T, name string, format ably.ClientOption) {
		ctx := t.Context()
		client := connect(t, format, ably.WithVCDiffPlugin(ably.NewVCDiffPlugin()))
		channel := client.Channels.Get(name, ably.ChannelWithVCDiff())
		heard := make(chan *ably.Message, 10)
		try(channel.SubscribeAll(ctx, func(m *ably.Message) { heard <- m }))(t)
		long := "a state that changes little from one message to the next, so that the difference is shorter: "
		for _, end := range []string{"1", "2", "3"} {
			must(t, channel.Publish(ctx, "state", long+end))
			if m := next(t, heard); m.Data != long+end {
				t.Fatalf("got %v", m)
			}
		}
	})
}
