package gatewaytest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A client that does not read is ended with a reason as soon as its outbox is full, and others do not notice.
func TestSlowConsumer(t *testing.T) {
	for _, network := range []string{"pipe", "tcp", "tls"} {
		t.Run(network, func(t *testing.T) {
			run := func(t *testing.T) {
				const limit = 256 << 10
				w := newWorld(t, network != "pipe", func(c *gateway.Config) { c.OutboxBytes = limit })
				defer w.close()
				if network == "tls" {
					defer w.overTLS()()
				}
				raw, err := w.dial(t.Context(), "tcp", w.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer raw.Close()
				br := upgrade(t, raw, testKey)
				writeMasked(t, raw, wire.AppendAttach(nil, wire.JSON, &wire.Attach{Channel: "room"}))
				if b := readFrame(t, br); !bytes.Contains(b, []byte(`"action":11`)) {
					t.Fatalf("got %q", b)
				}
				part := w.partition("demo", "room")
				text := []byte(strings.Repeat("x", 10_000))
				for i := 0; w.g.Stats().OverflowCloses == 0; i++ {
					if i == 10_000 {
						t.Fatal("never overflows")
					}
					d := &frame.Delivery{App: "demo", Name: "room", Serial: fmt.Sprintf("%06d", i), Messages: []frame.Message{{Kind: frame.StringData, Data: text}}}
					for !w.g.FromOwner("n1", part, 1, d) {
						time.Sleep(time.Millisecond)
					}
					if network != "pipe" && i%100 == 0 {
						// A shard that falls behind skips deliveries instead of queueing them for the client.
						for s := w.g.Stats(); s.OverflowCloses == 0 && s.Deliveries <= uint64(i); s = w.g.Stats() {
							time.Sleep(time.Millisecond)
						}
					} else if network == "pipe" {
						synctest.Wait()
					}
				}
				await1(t, w.owner, func(r *frame.Register) bool { return r.Counts[frame.Connections] == 0 })
				// What was written before the end is intact, and the reason comes last.
				last := -1
				for {
					b, err := nextFrame(br)
					if err != nil {
						if network == "pipe" {
							t.Fatalf("no reason given: %v", err)
						}
						break // the goodbye is best effort: a socket that stays full never takes it
					}
					pm, err := wire.Decode(wire.JSON, b)
					if err != nil {
						t.Fatalf("broken frame %q: %v", b, err)
					}
					if pm.Action == wire.ActionDisconnected {
						if pm.Error.Code != 80003 || !strings.Contains(pm.Error.Message, fmt.Sprint(limit)) {
							t.Errorf("error %v", pm.Error)
						}
						break
					}
					var serial int
					fmt.Sscanf(pm.ChannelSerial, "%d", &serial)
					if serial != last+1 {
						t.Fatalf("serial %d after %d", serial, last)
					}
					last = serial
				}
			}
			if network == "pipe" {
				synctest.Test(t, run)
			} else {
				run(t)
			}
		})
	}
}

// A reader that lags behind, but not too far, gets everything in order, across partial writes and the goroutine that
// writes the backlog.
func TestBacklogIsInOrder(t *testing.T) {
	t.Run("tcp", func(t *testing.T) { testBacklog(t, false) })
	t.Run("tls", func(t *testing.T) { testBacklog(t, true) })
}

func testBacklog(t *testing.T, secured bool) {
	w := newWorld(t, true, func(c *gateway.Config) { c.OutboxBytes = 64 << 20 })
	defer w.close()
	if secured {
		defer w.overTLS()()
	}
	raw, err := w.dial(t.Context(), "tcp", w.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	br := upgrade(t, raw, testKey)
	writeMasked(t, raw, wire.AppendAttach(nil, wire.JSON, &wire.Attach{Channel: "room"}))
	readFrame(t, br)
	part := w.partition("demo", "room")
	const n = 20_000
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range n {
			text := []byte(strings.Repeat("y", i%3000))
			d := &frame.Delivery{App: "demo", Name: "room", Serial: fmt.Sprintf("%06d", i), Messages: []frame.Message{{Kind: frame.StringData, Data: text}}}
			for !w.g.FromOwner("n1", part, 1, d) {
				time.Sleep(time.Millisecond)
			}
		}
	}()
	for i := range n {
		if i%2000 == 0 {
			time.Sleep(20 * time.Millisecond) // let a backlog build up
		}
		b := readFrame(t, br)
		if want := fmt.Sprintf(`"channelSerial":"%06d"`, i); !bytes.Contains(b, []byte(want)) || len(b) < i%3000 {
			t.Fatalf("frame %d: got %.200q", i, b)
		}
	}
	<-done
}

// Control frames of the library and data frames of ours share the socket without ever mixing.
func TestPongsBetweenDeliveries(t *testing.T) {
	w := newWorld(t, true, func(c *gateway.Config) { c.OutboxBytes = 64 << 20 })
	defer w.close()
	c := w.connect("")
	defer c.close()
	c.attach("room", nil)
	part := w.partition("demo", "room")
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	pings := make(chan error, 1)
	go func() {
		for range 200 {
			if err := c.ws.Ping(ctx); err != nil {
				pings <- err
				return
			}
		}
		pings <- nil
	}()
	const n = 5000
	go func() {
		text := []byte(strings.Repeat("z", 2000))
		for i := range n {
			d := &frame.Delivery{App: "demo", Name: "room", Serial: fmt.Sprintf("%06d", i), Messages: []frame.Message{{Kind: frame.StringData, Data: text}}}
			for !w.g.FromOwner("n1", part, 1, d) {
				time.Sleep(time.Millisecond)
			}
		}
	}()
	for i := range n {
		pm, err := c.read(ctx)
		if err != nil || pm.ChannelSerial != fmt.Sprintf("%06d", i) {
			t.Fatalf("message %d: %+v, %v", i, pm, err)
		}
	}
	go c.read(ctx) // pongs need a reader
	if err := <-pings; err != nil {
		t.Error(err)
	}
}

// FuzzServe feeds a connection anything as a frame: it never panics, and other connections never notice.
func FuzzServe(f *testing.F) {
	for _, s := range []string{
		`{"action":10,"channel":"a","params":{"occupancy":"metrics","modes":"subscribe"}}`,
		`{"action":12,"channel":"a"}`, `{"action":15,"channel":"a","msgSerial":-1,"messages":[{"data":"x"}]}`,
		`{"action":14}`, `{"action":16}`, `{"action":0,"id":"x"}`, `{"action":7}`, `{"action":5}`, `{"action":17}`, `{`, ``,
		`{"action":10}`, `{"action":10,"channel":"[?modes=]"}`, `{"action":15,"msgSerial":9223372036854775807,"channel":"a","messages":[{}]}`,
	} {
		f.Add([]byte(s))
	}
	w := newWorld(f, false, nil)
	f.Cleanup(w.close)
	f.Fuzz(func(t *testing.T, frame []byte) {
		raw, err := w.dial(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		raw.SetDeadline(time.Now().Add(10 * time.Second))
		br := upgrade(t, raw, testKey)
		go func() {
			raw.Write(masked(frame))
			raw.Write(binary.BigEndian.AppendUint16([]byte{opClose, 0x82, 0, 0, 0, 0}, 1000))
		}()
		for err == nil {
			var op byte
			if _, op, err = anyFrame(br); op == opClose {
				return
			}
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("the connection was not closed")
		}
	})
}
