package api

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

func (c *Command) run(ctx context.Context, a *App) (retry bool, err error) {
	if retry, err = c.Start(ctx, a); err != nil {
		return retry, err
	}
	return c.Wait()
}

func TestCommands(t *testing.T) {
	for _, c := range []struct{ method, payload, want string }{
		{"publish", `{"channel":"a","data":1}`, "[publish a 1] <nil>"},
		{"", `{"method":"publish","payload":{"channel":"a","data":1}}`, "[publish a 1] <nil>"},
		{"", `{"method":"publish","payload":"{\"channel\":\"a\",\"data\":1}"}`, "[publish a 1] <nil>"},
		{"broadcast", `{"channels":["no:a","b"],"data":1}`, `[publish b 1] channel "no:a": 102`},
		{"history_remove", `{"channel":"chat:a"}`, "[remove chat:a] <nil>"},
		{"subscribe", `{"user":"u","channel":"a"}`, "[subscribe {u "},
		{"unsubscribe", `{"user":"u","channel":"a"}`, "[unsubscribe {u "},
		{"disconnect", `{"user":"u"}`, "[disconnect {u "},
		{"refresh", `{"user":"u"}`, "[refresh {u "},
		{"publish", `{"channel":"a","data":"` + strings.Repeat("x", 200) + `"}`, `[] channel "a": `},
		{"publish", `{"channel":1}`, "[] invalid payload"},
		{"disconnect", ``, "[] invalid payload"},
		{"broadcast", `{"data":1}`, "[] a broadcast needs"},
		{"batch", `{}`, `[] unknown method "batch"`},
		{"", `{}`, `[] unknown method ""`},
		{"", `[`, "[] a row without a method"},
	} {
		app, cluster := newApp(withKey)
		retry, err := ParseCommand("key", c.method, []byte(c.payload)).run(t.Context(), app)
		if got := fmt.Sprint(cluster.calls, " ", err); retry || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %.80s: got %s and retry %t, want %s", c.method, c.payload, got, retry, c.want)
		}
	}
}

func TestCommandsWaitForWhatCanPass(t *testing.T) {
	for code, want := range map[int]bool{
		errcode.RateMessages: true, errcode.RateChannel: true, errcode.MonthlyQuota: true, errcode.ChannelLimit: true, errcode.AppDisabled: true,
		errcode.Timeout: true, errcode.Busy: true, errcode.TooLarge: false, errcode.RejectedByRule: false, errcode.BadExtras: false,
	} {
		app, cluster := newApp(withKey)
		cluster.err = errcode.Errorf(code, "refused")
		for _, method := range []string{"publish", "broadcast"} {
			retry, err := ParseCommand("key", method, []byte(`{"channel":"a","channels":["a"],"data":1}`)).run(t.Context(), app)
			if retry != want || err == nil {
				t.Errorf("%s with error %d: retry %t, error %v", method, code, retry, err)
			}
		}
	}
}

// rationed accepts a number of publishes, and records their message IDs.
type rationed struct {
	cluster
	tokens int
	ids    []string
}

func (r *rationed) Publish(_ context.Context, _, _ string, p frame.Publish) (frame.Published, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tokens--; r.tokens < 0 {
		return frame.Published{}, errcode.Errorf(errcode.RateMessages, "too fast")
	}
	r.ids = append(r.ids, p.ID)
	return frame.Published{}, nil
}

func (r *rationed) StartPublish(ctx context.Context, app, name string, p frame.Publish) (func() (frame.Published, error), error) {
	published, err := r.Publish(ctx, app, name, p)
	return func() (frame.Published, error) { return published, nil }, err
}

func TestBroadcastAboveTheBurstCompletesWithStableIDs(t *testing.T) {
	const channels, burst = 2500, 100
	payload, _ := json.Marshal(map[string]any{"data": 1, "channels": slices.Repeat([]string{"a"}, channels)})
	execute := func() []string {
		app, _ := newApp(withKey)
		owners, command := new(rationed), ParseCommand("key", "broadcast", payload)
		app.Channels = owners
		for attempt := 1; attempt <= channels/burst; attempt++ {
			owners.tokens = burst
			if retry, err := command.run(t.Context(), app); retry != (attempt < channels/burst) {
				t.Fatalf("attempt %d: retry %t, error %v", attempt, retry, err)
			}
		}
		return slices.Compact(slices.Sorted(slices.Values(owners.ids)))
	}
	if first := execute(); len(first) != channels || !slices.Equal(first, execute()) {
		t.Errorf("got %d distinct IDs, want %d, and the same ones in a second execution", len(first), channels)
	}
}

func TestBroadcastResumesInAnotherCommand(t *testing.T) {
	const channels, burst = 1500, 100
	payload, _ := json.Marshal(map[string]any{"data": 1, "channels": append([]string{"no:a"}, slices.Repeat([]string{"a"}, channels)...)})
	app, _ := newApp(withKey)
	owners, progress := new(rationed), `{"next":9999}` // does not fit, and is ignored
	app.Channels = owners
	var err error
	for range channels / burst {
		command := ParseCommand("key", "broadcast", payload)
		command.Resume(progress)
		owners.tokens = burst
		_, err = command.run(t.Context(), app)
		progress = command.Progress()
	}
	if distinct := slices.Compact(slices.Sorted(slices.Values(owners.ids))); len(distinct) != channels || !strings.Contains(fmt.Sprint(err), "no:a") {
		t.Errorf("%d of %d publishes were distinct, and the error is %v; want that of the unknown namespace", len(distinct), len(owners.ids), err)
	}
}

func FuzzOutboxCommand(f *testing.F) {
	f.Add("", `{"method":"broadcast","payload":"{\"channels\":[\"a\"],\"b64data\":\"AA==\"}"}`)
	f.Add("subscribe", `{"user":"u","channel":"chat:a","override":{"presence":{"value":true}}}`)
	f.Fuzz(func(t *testing.T, method, payload string) {
		app, _ := newApp(withKey)
		if retry, err := ParseCommand("", method, []byte(payload)).run(t.Context(), app); retry {
			t.Errorf("the row blocks its partition although the cluster is healthy: %v", err)
		}
	})
}

func FuzzDecodeCommon(f *testing.F) {
	for payload, common := range map[string]bool{
		` { "data" : {"a": [1, "é"]} , "tags": {"name": "n"}, "channel": "a\u00e9\n", "idempotency_key": null } `: true,
		`{"data":null,"channel":"a","channel":"b","tags":null}`:                                                   true,
		`{"Channel":"a"}`: false, `{"channel":"a",}`: false, `{"channel":"a"} 1`: false, `{"data":}`: false, `{"data":1`: false, `{`: false,
		"{\"channel\":\"\xff\"}": false, `{"tags":{"a":1}}`: false,
	} {
		if f.Add(payload); new(publishRequest).decodeCommon([]byte(payload)) != common {
			f.Errorf("%s: the fast path must return %t", payload, common)
		}
	}
	f.Fuzz(func(t *testing.T, payload string) {
		var got, want publishRequest
		if !got.decodeCommon([]byte(payload)) {
			return
		}
		if err := json.Unmarshal([]byte(payload), &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, but encoding/json returns %+v and %v", got, want, err)
		}
	})
}

// conflating counts the publishes that conflation could hold.
type conflating struct {
	cluster
	holdable int
}

func (*conflating) Conflates(_, _ string) bool { return true }

func (c *conflating) Publish(ctx context.Context, app, name string, p frame.Publish) (frame.Published, error) {
	if !strings.Contains(fmt.Sprint(ctx), "withoutConflation") { // a context prints the types of its keys
		c.holdable++
	}
	return c.cluster.Publish(ctx, app, name, p)
}

func (c *conflating) StartPublish(ctx context.Context, app, name string, p frame.Publish) (func() (frame.Published, error), error) {
	published, err := c.Publish(ctx, app, name, p)
	return func() (frame.Published, error) { return published, nil }, err
}

func TestRowsOfAnOutboxAreNotConflated(t *testing.T) {
	for _, method := range []string{"publish", "broadcast"} {
		app, _ := newApp(withKey)
		owners := new(conflating)
		app.Channels = owners
		_, err := ParseCommand("key", method, []byte(`{"channel":"a","channels":["a"],"data":1}`)).run(t.Context(), app)
		if err != nil || len(owners.calls) != 1 || owners.holdable != 0 {
			t.Errorf("%s: conflation could hold %d of the publishes %q: %v", method, owners.holdable, owners.calls, err)
		}
	}
}
