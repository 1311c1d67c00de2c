package console

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"innkeeper/transport/errcode"
)

func TestFilter(t *testing.T) {
	e := Entry{Type: Subscribe, Channel: "private-Orders", NativeChannel: "private:Orders", User: "ada", Connection: "c1", SocketID: "1.2", Failed: true}
	for _, c := range []struct {
		filter Filter
		want   bool
	}{
		{Filter{}, true},
		{Filter{Channel: []string{"private-orders"}}, true},
		{Filter{Channel: []string{"x", "PRIVATE:ORD"}}, true},
		{Filter{Channel: []string{"presence"}}, false},
		{Filter{User: "ada", Connection: "1.2"}, true},
		{Filter{User: "ad"}, false},
		{Filter{Connection: "c1"}, true},
		{Filter{Connection: "c2"}, false},
		{Filter{Types: []Type{Publish, Subscribe}}, true},
		{Filter{Types: []Type{Refusal}}, true},
		{Filter{Types: []Type{Publish}}, false},
	} {
		if got := c.filter.matches(&e); got != c.want {
			t.Errorf("%+v matches: %v, want %v", c.filter, got, c.want)
		}
	}
	if f := (Filter{Types: []Type{Refusal}}); f.matches(&Entry{Type: Subscribe}) {
		t.Error("a successful subscribe counts as a refusal")
	}
}

func TestParseTypes(t *testing.T) {
	got, err := ParseTypes("Refusals, publishes,webhook,,rule")
	if want := []Type{Refusal, Publish, Rule}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if _, err := ParseTypes("errors"); err == nil || !strings.Contains(err.Error(), `"errors"; use one of refusal`) {
		t.Errorf("got %v", err)
	}
}

func TestRefusalsHaveACauseAndARemedy(t *testing.T) {
	e := Entry{}.Refused(errcode.Errorf(errcode.BadRequest, "invalid name %q; use letters", `a"; b`))
	if e.Cause != `invalid name "a\"; b"` || e.Remedy != "use letters" || !e.Failed {
		t.Errorf("got %+v", e)
	}
	for code := 40000; code < 103000; code++ {
		if errcode.TextOf(code) == "error" {
			continue
		}
		if e := (Entry{}).Refused(errcode.New(code)); e.Cause == "" || e.Remedy == "" {
			t.Errorf("code %d: %+v", code, e)
		}
	}
}

func TestEntriesAreBounded(t *testing.T) {
	text := (&Entry{Channel: strings.Repeat("€", 5000), Payload: []byte(strings.Repeat("€", 5000))}).detached()
	if len(text.Channel) > maxText+3 || !utf8.ValidString(text.Channel) || text.Base64 || !text.Truncated || text.DataBytes != 15000 || text.Data != strings.Repeat("€", maxData/3) {
		t.Errorf("got %+v", text)
	}
	if binary := (&Entry{Payload: []byte{'a', 0xff}}).detached(); !binary.Base64 || binary.Data != "Yf8=" || binary.Payload != nil {
		t.Errorf("got %+v", binary)
	}
	if e := (&Entry{UnknownApp: true, Cause: `no app has the key "a-secret-by-mistake" or "abc"`}).detached(); e.Cause != `no app has the key "a-se…" or "…"` {
		t.Errorf("got %q", e.Cause)
	}
}

// Whatever the traffic and whichever answers are lost, the buffer keeps its bound, and every entry is either shown or counted.
func TestSamplingAccountsForEveryEntry(t *testing.T) {
	payload := bytes.Repeat([]byte("x"), 2*maxData)
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		s := newSampler(1 + rng.IntN(200))
		var count tally
		var offered, accounted uint64
		var now time.Duration
		for round := range 20 {
			for range rng.IntN(1000) {
				now += time.Duration(rng.IntN(3000)) * time.Microsecond
				s.offer(now, &Entry{Type: Types[1+rng.IntN(4)], Failed: rng.IntN(4) == 0, Payload: payload[:rng.IntN(len(payload))]})
				if offered++; s.bytes > s.capacity() {
					t.Fatalf("seed %d: %d bytes are buffered, the limit is %d", seed, s.bytes, s.capacity())
				}
			}
			if got := s.drain(); round == 19 || rng.IntN(5) > 0 {
				accounted += uint64(len(got.Entries)) + count.skipped(got)
			}
		}
		if accounted != offered {
			t.Errorf("seed %d: %d entries are shown or counted, want %d", seed, accounted, offered)
		}
	}
}

func TestAFloodDoesNotHideARefusal(t *testing.T) {
	s := newSampler(200)
	for i := range 10_000 { // a viewer that does not poll, so the buffer fills too
		s.offer(time.Duration(i)*10*time.Millisecond, &Entry{Type: Publish, Payload: make([]byte, maxData)})
	}
	s.offer(100*time.Second, &Entry{Type: Publish, Failed: true, Payload: make([]byte, maxData)})
	if got := s.drain().Entries; len(got) > 30 || !got[len(got)-1].Failed {
		t.Errorf("%d entries were kept, the last is %+v", len(got), got[len(got)-1].Failed)
	}
}

func TestWatchesEndWithTheirLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHub("a", time.Now)
		defer h.Close()
		request := poll{Viewer: "v", Filter: Filter{App: "shop"}}
		first, _ := h.poll(request)
		time.Sleep(watchLease - time.Second)
		h.poll(request)
		time.Sleep(watchLease - time.Second)
		if !h.Watched("shop") || h.Watched("other") {
			t.Fatal("a renewed watch has ended, or applies to another app")
		}
		time.Sleep(2 * time.Second)
		if h.Active() {
			t.Fatal("the watch has outlived its lease")
		}
		if again, _ := h.poll(request); again.Watch == first.Watch {
			t.Error("a restarted watch has its old ID")
		}
		for i := range maxWatches {
			request.Viewer = fmt.Sprint(i)
			if _, err := h.poll(request); (err != nil) != (i == maxWatches-1) {
				t.Fatalf("watch %d: %v", i+2, err)
			}
		}
	})
}

func TestNothingIsAllocatedWithoutAViewer(t *testing.T) {
	h := NewHub("a", time.Now)
	if n := testing.AllocsPerRun(100, func() { h.Record("shop", Entry{Type: Publish}) }); n != 0 || (*Hub)(nil).Watched("shop") {
		t.Errorf("%v allocations", n)
	}
}

// testCluster has this node, a peer and an unresponsive node.
func testCluster(t *testing.T) (s *Server, peer *Hub) {
	peer = NewHub("peer", time.Now)
	s = &Server{
		Hub: NewHub("own", time.Now), HasApp: func(app string) bool { return app == "shop" || app == "other" },
		Spell:  func(text string) string { return strings.ReplaceAll(text, "-", ":") },
		Permit: func() func() bool { return func() bool { return true } },
		Cluster: Cluster{
			Others: func() []string { return []string{"peer", "hung"} },
			Ask: func(ctx context.Context, node string, request []byte) ([]byte, error) {
				if node == "hung" {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return peer.Answer(ctx, request)
			},
			LastSeq: func() uint64 { return 7 },
			StateEvents: func(_ string, after uint64) ([]Entry, uint64) {
				if after == 7 {
					return []Entry{{Type: State, Channel: "private:a", Summary: "occupied"}}, 8
				}
				return nil, after
			},
		},
	}
	t.Cleanup(s.Hub.Close)
	t.Cleanup(peer.Close)
	return s, peer
}

func TestStreamMergesTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, peer := testCluster(t)
		ctx, cancel := context.WithCancel(t.Context())
		w, done := httptest.NewRecorder(), make(chan struct{})
		go func() {
			defer close(done)
			s.Stream(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/?app=shop&channel=private-a", nil))
		}()
		synctest.Wait()
		peer.Record("shop", Entry{Type: Publish, Channel: "private-a", Summary: "first"})
		peer.Record("other", Entry{Type: Publish, Channel: "private-a", Summary: "another app"})
		peer.Record("shop", Entry{Type: Publish, Channel: "b", Summary: "another channel"})
		time.Sleep(time.Millisecond)
		s.Hub.Record("", Entry{Type: Publish, Channel: "private:a", Summary: "second"})
		time.Sleep(3 * pollTimeout)
		cancel()
		<-done
		if s.Hub.Active() || peer.Active() {
			t.Error("a watch has outlived its viewer")
		}
		var got []string
		for lines := bufio.NewScanner(w.Body); lines.Scan(); {
			var b Batch
			if err := json.Unmarshal(lines.Bytes(), &b); err != nil {
				t.Fatal(err)
			}
			if want := []Missing{{"hung", "it did not answer in time"}}; b.Nodes != 2 || b.Skipped != 0 || !slices.Equal(b.Missing, want) {
				t.Errorf("got %+v", b)
			}
			for _, e := range b.Entries {
				got = append(got, fmt.Sprint(e.Summary, " ", e.Node, " ", e.UnknownApp))
			}
		}
		if want := []string{"occupied  false", "first peer false", "second own true"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	s, _ := testCluster(t)
	s.Publish = func(context.Context, string, string, TestEvent) error { return errors.New("published") }
	for _, c := range []struct{ query, body, want string }{
		{"", "", "parameter app is missing"},
		{"app=shoe", "", "there is no app"},
		{"app=shop&type=x", "", "unknown type"},
		{"app=shop&user=" + strings.Repeat("x", maxText+1), "", "parameter user has 1025 bytes"},
		{"app=shoe", "{}", "there is no app"},
		{"app=shop", `{"data": 1}`, "must be a JSON object"},
		{"app=shop", strings.Repeat(" ", maxTestEvent+1), "send less data"},
	} {
		w, serve := httptest.NewRecorder(), s.Stream
		if c.body != "" {
			serve = s.SendTestEvent
		}
		if serve(w, httptest.NewRequest(http.MethodPost, "/?"+c.query, strings.NewReader(c.body))); w.Code/100 != 4 || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%.40s: %d %s, want %q", c.query, w.Code, w.Body, c.want)
		}
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add([]byte(`{"Viewer":"v","Filter":{"App":"shop","Channel":["a"],"Types":["refusal"]},"Nodes":-1}`), `"a\`)
	f.Fuzz(func(t *testing.T, request []byte, message string) {
		h := NewHub("a", time.Now)
		defer h.Close()
		if _, err := h.Answer(t.Context(), request); err != nil {
			return
		}
		h.Record("", Entry{Channel: "a", Payload: request}.Refused(&errcode.Error{Message: message}))
		if answer, err := h.Answer(t.Context(), request); err != nil || !json.Valid(answer) {
			t.Errorf("the second poll returned %q, %v", answer, err)
		}
	})
}

func BenchmarkRecord(b *testing.B) {
	for _, viewers := range []int{0, 1} {
		b.Run(fmt.Sprint("viewers=", viewers), func(b *testing.B) {
			h := NewHub("a", time.Now)
			defer h.Close()
			for range viewers {
				h.poll(poll{Viewer: "v", Filter: Filter{App: "shop"}})
			}
			for b.Loop() {
				if h.Watched("shop") {
					h.Record("shop", Entry{Type: Publish, Channel: "a"})
				}
			}
		})
	}
}
