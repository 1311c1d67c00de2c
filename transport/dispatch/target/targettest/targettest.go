// Package targettest is the contract test that every target.Kind must pass.
package targettest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/transport/dispatch/target"
)

// Destination is an empty topic, queue, stream, table or function.
type Destination struct {
	Kind   *target.Kind
	Config target.Config // URL, Settings and TLS
	// Read returns the bodies of all records that have arrived so far. Those of one channel are in the order of arrival.
	Read func(context.Context) ([][]byte, error)
}

// System is a running server.
type System struct {
	New     func(*testing.T) Destination
	Restart func(context.Context) error // stops the server abruptly and starts it with the same data

	Deduplicates bool // it drops a record whose ID it has seen
	Large        bool // it accepts a message of 1 MiB by default
	// The remaining fields are zero if the server cannot show the behavior.
	TooLarge         int                  // size of a body that is rejected
	WrongCredentials func(*target.Config) // must use WrongSecret
	// RefusesCredentials is set for backends that users write, where wrong credentials may concern only some channels.
	RefusesCredentials bool
	Missing            func(*target.Config) // names a destination that does not exist
	MissingClass       target.Class
}

// WrongSecret is a credential that no server accepts, and that no error may show.
const WrongSecret = "wrong-secret-8f3a"

// patience bounds waits that are expected to end much sooner.
const patience = 2 * time.Minute

// Event is the body of the test's records.
type Event struct {
	Channel string `json:"channel"`
	Seq     uint64 `json:"seq"`
	Text    string `json:"text,omitempty"`
}

// Record returns the record with this event as its body.
func (e Event) Record() target.Record {
	body, _ := json.Marshal(e) // it has only strings and numbers
	return target.Record{
		ID: fmt.Sprintf("test-%d", e.Seq), Channel: e.Channel, Source: "channel.state", Type: target.TypeOccupied, Seq: e.Seq,
		TimeMs: 1767225600000, Body: body, ContentType: "application/json",
	}
}

// Verify checks at-least-once delivery in order: for each channel, the first arrivals in got must be exactly the events in want.
// With once, it also rejects duplicates.
func Verify(want []Event, got [][]byte, once bool) error {
	pending := map[string][]Event{}
	for _, e := range want {
		pending[e.Channel] = append(pending[e.Channel], e)
	}
	seen := map[Event]bool{}
	for _, body := range got {
		var e Event
		if err := json.Unmarshal(body, &e); err != nil {
			return fmt.Errorf("invalid body %.200q: %w", body, err)
		}
		switch next := pending[e.Channel]; {
		case seen[e] && once:
			return fmt.Errorf("event %d of channel %.80q arrived twice", e.Seq, e.Channel)
		case seen[e]:
		case len(next) == 0:
			return fmt.Errorf("event %d of channel %.80q was not expected", e.Seq, e.Channel)
		case next[0] != e:
			return fmt.Errorf("event %d of channel %.80q arrived in place of event %d", e.Seq, e.Channel, next[0].Seq)
		default:
			seen[e], pending[e.Channel] = true, next[1:]
		}
	}
	if missing := len(want) - len(seen); missing > 0 {
		return fmt.Errorf("%d of %d events are missing", missing, len(want))
	}
	return nil
}

// Dial connects through the host's network.
func Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// Open opens a target for the rest of the test. changes are applied to the configuration first.
func (d Destination) Open(t *testing.T, changes ...func(*target.Config)) target.Target {
	t.Helper()
	c := d.Config
	c.App, c.Rule, c.Timeout, c.Lanes, c.Dial, c.Logger = "shop", "contract", 30*time.Second, 4, Dial, slog.New(slog.DiscardHandler)
	for _, change := range changes {
		change(&c)
	}
	opened, err := d.Kind.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	return opened
}

// send delivers events in batches of the size that the kind allows.
func (d Destination) send(ctx context.Context, to target.Target, events []Event) error {
	records := make([]target.Record, len(events))
	for i, e := range events {
		records[i] = e.Record()
	}
	size := len(records)
	if d.Kind.MaxBatch > 0 {
		size = d.Kind.MaxBatch
	}
	for batch := range slices.Chunk(records, size) {
		if err := to.Send(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func (d Destination) mustSend(t *testing.T, to target.Target, events []Event) {
	t.Helper()
	if err := d.send(t.Context(), to, events); err != nil {
		t.Fatal(err)
	}
}

func (d Destination) expect(t *testing.T, want []Event, once bool) {
	t.Helper()
	got, err := d.Read(t.Context())
	if err == nil {
		err = Verify(want, got, once)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// interleaved returns n events that alternate between channels.
func interleaved(first uint64, n int, channels ...string) []Event {
	events := make([]Event, n)
	for i := range events {
		events[i] = Event{Channel: channels[i%len(channels)], Seq: first + uint64(i)}
	}
	return events
}

// HostileChannels are valid channel names that are syntax in SQL, subjects, routing keys or headers, or exceed a key's length.
var HostileChannels = []string{
	`'); DROP TABLE innkeeper_events; --`, `a "b" \c {d,e}`, "a.b", "a%2Eb", "a..b.", "*", ">", "#", "$JS.API.STREAM.PURGE.x", "with space\tand tab",
	"nul\x00byte", "nul\nbyte", "nulbyte", "cr\r\nlf", "#{channelName}", "日本語 🙂 \uffff", "NULL", strings.Repeat("é.", 682), strings.Repeat("x", 2048),
}

// Run runs the contract test. Its subtests run one after the other, because one restarts the server.
func Run(t *testing.T, s System) {
	for _, c := range []struct {
		name string
		run  func(*testing.T, System, Destination)
	}{
		{"concurrent batches keep each channel in order", testOrder},
		{"channel names and payloads are data", testHostileText},
		{"a repeated batch is accepted", testRepeat},
		{"a message of 1 MiB is delivered", testLarge},
		{"an oversized record holds back its successors", testTooLarge},
		{"wrong credentials", testWrongCredentials},
		{"missing destination", testMissing},
		{"untrusted certificate", testUntrusted},
		{"unreachable server", testUnreachable},
		{"silent server", testSilent},
		{"restart", testRestart},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, s, s.New(t)) })
	}
}

func testOrder(t *testing.T, _ System, d Destination) {
	to := d.Open(t)
	var all []Event
	var lanes sync.WaitGroup
	for lane := range 4 {
		events := interleaved(uint64(1+100*lane), 30, fmt.Sprint("a", lane), fmt.Sprint("b", lane), fmt.Sprint("a", lane))
		all = append(all, events...)
		lanes.Go(func() {
			if err := d.send(t.Context(), to, events); err != nil {
				t.Error(err)
			}
		})
	}
	lanes.Wait()
	d.expect(t, all, false)
}

func testHostileText(t *testing.T, _ System, d Destination) {
	events := interleaved(1, 2*(len(HostileChannels)+1), append([]string{""}, HostileChannels...)...)
	for i := range events {
		events[i].Text = "\x00\r\nPUB x 0\r\n'\"\\ $1 \ufffe"
	}
	d.mustSend(t, d.Open(t), events)
	d.expect(t, events, false)
}

// testRepeat sends the same records through a second target, as a new leader does.
func testRepeat(t *testing.T, s System, d Destination) {
	events := interleaved(1, 8, "a", "b")
	d.mustSend(t, d.Open(t), events[:5])
	d.mustSend(t, d.Open(t), events)
	d.expect(t, events, s.Deduplicates)
}

func testLarge(t *testing.T, s System, d Destination) {
	if !s.Large {
		t.Skip("the server's own limit is lower")
	}
	events := interleaved(1, 3, "a")
	events[1].Text = strings.Repeat("x", 1<<20)
	d.mustSend(t, d.Open(t), events)
	d.expect(t, events, false)
}

func testTooLarge(t *testing.T, s System, d Destination) {
	if s.TooLarge == 0 {
		t.Skip("the server has no size limit that a test can reach")
	}
	to := d.Open(t)
	before, after := Event{Channel: "a", Seq: 1}, Event{Channel: "b", Seq: 4}
	d.mustSend(t, to, []Event{before})
	batch := []target.Record{Event{Channel: "a", Seq: 2, Text: strings.Repeat("x", s.TooLarge)}.Record(), Event{Channel: "a", Seq: 3}.Record()}
	if e := failure(t, to.Send(t.Context(), batch), target.TooLarge); e.Record != &batch[0] {
		t.Errorf("the error does not point to the oversized record: %v", e)
	}
	d.mustSend(t, to, []Event{after})
	d.expect(t, []Event{before, after}, false)
}

func failure(t *testing.T, err error, class target.Class) *target.Error {
	t.Helper()
	e, ok := errors.AsType[*target.Error](err)
	if !ok || e.Class != class {
		t.Fatalf("got %#v (%v), want a *target.Error of class %d", err, err, class)
	}
	t.Log(e)
	return e
}

var one = []Event{{Channel: "a", Seq: 1}}

func testWrongCredentials(t *testing.T, s System, d Destination) {
	if s.WrongCredentials == nil {
		t.Skip("the server does not report wrong credentials")
	}
	class := target.Setup
	if s.RefusesCredentials {
		class = target.Refused
	}
	if e := failure(t, d.send(t.Context(), d.Open(t, s.WrongCredentials), one), class); strings.Contains(e.Error(), WrongSecret) {
		t.Errorf("the error shows the secret: %v", e)
	}
	d.expect(t, nil, false)
}

func testMissing(t *testing.T, s System, d Destination) {
	if s.Missing == nil {
		t.Skip("the server accepts any destination")
	}
	if e := failure(t, d.send(t.Context(), d.Open(t, s.Missing), one), s.MissingClass); e.Stage != target.Response {
		t.Errorf("the error is not the server's response: %v", e)
	}
}

func testUntrusted(t *testing.T, _ System, d Destination) {
	if d.Config.TLS == nil {
		t.Skip("the server does not use TLS")
	}
	to := d.Open(t, func(c *target.Config) {
		c.TLS = c.TLS.Clone()
		c.TLS.ServerName = "other.invalid"
	})
	if e := failure(t, d.send(t.Context(), to, one), target.Retry); e.Stage != target.Connect || !strings.Contains(e.Error(), "certificate") {
		t.Errorf("got stage %s and %q, want a connect error about the certificate", e.Stage, e)
	}
	d.expect(t, nil, false)
}

func testUnreachable(t *testing.T, _ System, d Destination) {
	var dials atomic.Int64
	var up atomic.Bool
	to := d.Open(t, func(c *target.Config) {
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if dials.Add(1); !up.Load() {
				return nil, errors.New("network is down")
			}
			return Dial(ctx, addr)
		}
	})
	if dials.Load() > 0 {
		t.Error("Open connected")
	}
	if e := failure(t, d.send(t.Context(), to, one), target.Retry); e.Stage != target.Connect || !strings.Contains(e.Error(), "network is down") {
		t.Errorf("got stage %s and %q, want the dial error", e.Stage, e)
	}
	up.Store(true)
	d.mustSend(t, to, one)
	d.expect(t, one, false)
}

// lossyConn discards writes while a switch is on, like a network that drops packets.
type lossyConn struct {
	net.Conn
	lossy   *atomic.Bool
	dropped func()
}

func (c lossyConn) Write(p []byte) (int, error) {
	if c.lossy.Load() {
		c.dropped()
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// testSilent checks that a request ends with its timeout or its context, and that an abandoned record is never written later.
func testSilent(t *testing.T, _ System, d Destination) {
	var lossy atomic.Bool
	cancelled, cancel := context.WithCancel(t.Context())
	defer cancel()
	network := func(c *target.Config) {
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := Dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			return lossyConn{conn, &lossy, cancel}, nil
		}
	}
	events := interleaved(1, 3, "a")
	to := d.Open(t, network, func(c *target.Config) { c.Timeout = time.Hour })
	d.mustSend(t, to, events[:1])

	lossy.Store(true)
	failure(t, d.send(cancelled, to, events[1:2]), target.Retry)
	hasty := d.Open(t, network, func(c *target.Config) { c.Timeout = 100 * time.Millisecond })
	if e := failure(t, d.send(t.Context(), hasty, events[1:2]), target.Retry); e.Stage != target.Timeout {
		t.Errorf("got stage %s and %q, want a timeout", e.Stage, e)
	}

	lossy.Store(false)
	d.mustSend(t, to, events[2:])
	d.expect(t, []Event{events[0], events[2]}, false)
}

func testRestart(t *testing.T, s System, d Destination) {
	to, events := d.Open(t), interleaved(1, 12, "a", "b")
	d.mustSend(t, to, events[:6])
	if err := s.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	retry := time.NewTicker(50 * time.Millisecond)
	defer retry.Stop()
	failures := map[string]int{} // the last error alone may only say that the time is over
	for err := d.send(ctx, to, events[6:]); err != nil; err = d.send(ctx, to, events[6:]) {
		failures[err.Error()]++
		if <-retry.C; ctx.Err() != nil {
			t.Fatalf("the target did not recover; errors and their counts: %v", failures)
		}
	}
	d.expect(t, events, s.Deduplicates)
}
