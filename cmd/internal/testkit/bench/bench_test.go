package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/socket"
	"innkeeper/transport/ably/wire"

	"innkeeper/cmd/internal/load"
)

func TestTransitionRate(t *testing.T) {
	got, ok := transitionRate("BenchmarkTransitions/a-2  1  5 ns/op  61234 transitions/s\nBenchmarkTransitions/b-2  1  5 ns/op  1.2e+05 transitions/s\n")
	if !ok || got != 120_000 {
		t.Errorf("got %v, %v", got, ok)
	}
	if _, ok := transitionRate("PASS"); ok {
		t.Error("a rate out of nothing")
	}
}

// toyBroker is enough of a server for the load: every attachment is on one node and every publish goes to all of them.
type toyBroker struct {
	mu       sync.Mutex
	attached map[string]map[io.Writer]bool
}

func (b *toyBroker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	conn, buffered, err := w.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	say := func(to io.Writer, format string, args ...any) {
		to.Write(socket.AppendServerFrame(nil, socket.OpText, fmt.Appendf(nil, format, args...)))
	}
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
	if r.URL.Query().Get("key") != key {
		say(conn, `{"action":9,"error":{"message":"wrong key","code":40101,"statusCode":401}}`)
		return
	}
	say(conn, `{"action":4,"connectionId":"x"}`)
	for {
		payload, err := readClientFrame(buffered.Reader)
		if err != nil {
			return
		}
		var f struct {
			Action    int
			Channel   string
			MsgSerial int
		}
		json.Unmarshal(payload, &f)
		b.mu.Lock()
		switch wire.Action(f.Action) {
		case wire.ActionAttach:
			if b.attached[f.Channel] == nil {
				b.attached[f.Channel] = map[io.Writer]bool{}
			}
			b.attached[f.Channel][conn] = true
			say(conn, `{"action":11,"channel":%q,"flags":0}`, f.Channel)
		case wire.ActionDetach:
			delete(b.attached[f.Channel], conn)
			say(conn, `{"action":13,"channel":%q}`, f.Channel)
		case wire.ActionMessage:
			for to := range b.attached[f.Channel] {
				say(to, `{"action":15,"channel":%q,"messages":[{}]}`, f.Channel)
			}
			say(conn, `{"action":1,"msgSerial":%d,"count":1}`, f.MsgSerial)
		}
		b.mu.Unlock()
	}
}

// readClientFrame reads one frame of a client whose mask is zero.
func readClientFrame(r *bufio.Reader) ([]byte, error) {
	head := make([]byte, 2)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	size := int(head[1] & 0x7f)
	if size == 126 {
		ext := make([]byte, 2)
		if _, err := io.ReadFull(r, ext); err != nil {
			return nil, err
		}
		size = int(ext[0])<<8 | int(ext[1])
	}
	rest := make([]byte, 4+size)
	_, err := io.ReadFull(r, rest)
	return rest[4:], err
}

func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func TestLoadAgainstABroker(t *testing.T) {
	addr := serve(t, &toyBroker{attached: map[string]map[io.Writer]bool{}})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	received := load.NewCounters(20)
	subs, err := open(ctx, []string{addr}, 20, 512, func(int) string { return "bench:fanout" }, func(i int, _ []byte) { received.Add(i) })
	if err != nil {
		t.Fatal(err)
	}
	defer subs.Close()
	pub, err := connect(ctx, addr, 512, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer pub.Close()
	f := &fanoutRun{channel: "bench:fanout", pub: pub, subs: subs, received: received}
	if err := f.closedLoop(ctx, 100, 4); err != nil {
		t.Fatal(err)
	}
	if err := f.paced(ctx, 10, time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if err := pub.AwaitAcks(ctx, 0); err != nil {
		t.Fatal(err)
	}
	if received.Least() != 110 || received.Total() != 2200 {
		t.Errorf("the slowest received %d, all %d; want 110 and 2200", received.Least(), received.Total())
	}
	if err := subs[3].Detach(ctx, "bench:fanout"); err != nil {
		t.Error(err)
	}
	subs[5].Close()
	if err := f.closedLoop(ctx, 10, 1); err == nil || !strings.Contains(err.Error(), "ended") {
		t.Errorf("a lost subscriber must end the measurement: %v", err)
	}
}

func TestFloorWritesToAll(t *testing.T) {
	f := &floor{}
	addr := serve(t, f)
	received := load.NewCounters(5)
	for i := range 5 {
		conn, r, err := socket.Dial(addr, "/", 512)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		go socket.Read(r, func(_ byte, p []byte) error {
			if string(p) == "frame" {
				received.Add(i)
			}
			return nil
		})
	}
	res, err := http.Post("http://"+addr+"/send?count=7&interval=1ms", "text/plain", strings.NewReader("frame"))
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("%v %v", res, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := received.Await(ctx, 7, nil); err != nil {
		t.Error(err)
	}
}

func TestFloorAnswers(t *testing.T) {
	addr := serve(t, &floor{})
	f, err := load.Open(t.Context(), []load.Node{{Addr: addr, Path: greeted}}, 3, 1<<10, func(i int) string { return "bench:floor" }, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, c := range f {
		if err := errors.Join(c.Detach(t.Context(), "bench:floor"), c.Attach(t.Context(), "bench:floor")); err != nil {
			t.Error(err)
		}
	}
}

func TestReport(t *testing.T) {
	b := &bench{out: io.Discard, Dir: os.TempDir()}
	b.atMost("a", 12.34, "µs", 20)
	b.atMost("b", 25, "µs", 20)
	b.atLeast("c", 60_000, "/s", 50_000)
	b.ratio("d", 3*time.Microsecond, 2*time.Microsecond, 1.2)
	b.ratio("e", 3*time.Microsecond, 0, 1.2)
	var out strings.Builder
	b.table(&out)
	for _, line := range []string{
		"| a | 12.3 µs | ≤ 20 µs | yes |", "| b | 25 µs | ≤ 20 µs | **no** |", "| c | 60000/s | ≥ 50000/s | yes |",
		"| d | 1.50 × (3.00 µs, floor 2.00 µs) | ≤ 1.2 × | **no** |", "too small to be measured", "Machine: ",
	} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("%q is missing in:\n%s", line, out.String())
		}
	}
}
