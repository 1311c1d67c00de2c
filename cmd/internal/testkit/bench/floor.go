package main

import (
	"bufio"
	"context"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/socket"
	"innkeeper/cmd/internal/testkit/process"

	"innkeeper/cmd/internal/load"
)

// floorCmd is the bare server: it accepts WebSockets and, on command, writes one frame to each of them, one write each.
// What it costs is what nobody can go below who writes every delivery by itself.
type floorCmd struct {
	Listen string `default:"127.0.0.1:0" help:"Address to listen on; it is printed."`
}

// Run serves until the process is ended.
func (f floorCmd) Run() error {
	l, err := net.Listen("tcp", f.Listen)
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	return http.Serve(l, &floor{})
}

// floor holds the sockets.
type floor struct {
	mu    sync.Mutex
	conns []net.Conn
}

// ServeHTTP upgrades a request to a WebSocket, or sends: POST /send?count=N&interval=20ms with the payload as body. Clients of
// greeted are spoken to as well.
func (f *floor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/send" {
		f.send(w, r)
		return
	}
	conn, buffered, err := w.(http.Hijacker).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	f.mu.Lock()
	f.conns = append(f.conns, conn) // before the client learns that it is connected: the next send must reach it
	f.mu.Unlock()
	sum := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n\r\n",
		base64.StdEncoding.EncodeToString(sum[:]))
	if strings.HasPrefix(r.URL.Path, greeted) {
		greet(conn, buffered.Reader)
	} else {
		drainClient(conn, buffered.Reader)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, c := range f.conns {
		if c == conn {
			f.conns = append(f.conns[:i], f.conns[i+1:]...)
			break
		}
	}
}

// drainClient reads until the client is gone, as a server must to notice.
func drainClient(conn net.Conn, r *bufio.Reader) {
	defer conn.Close()
	io.Copy(io.Discard, r)
}

// greeted is the path for clients that expect answers.
const greeted = "/greeted"

// greet says CONNECTED, and ATTACHED or DETACHED to whatever the client says, as often as it speaks.
func greet(conn net.Conn, r *bufio.Reader) {
	defer conn.Close()
	say := func(action int) error {
		_, err := conn.Write(socket.AppendServerFrame(nil, socket.OpText, fmt.Appendf(nil, `{"action":%d}`, action)))
		return err
	}
	if say(4) != nil {
		return
	}
	for {
		var head [6]byte // of a short frame, with its mask
		if _, err := io.ReadFull(r, head[:]); err != nil || head[1]&0x7f > 125 {
			return
		}
		payload := make([]byte, head[1]&0x7f)
		if _, err := io.ReadFull(r, payload); err != nil {
			return
		}
		for i := range payload {
			payload[i] ^= head[2+i%4]
		}
		action := 0
		fmt.Sscanf(string(payload), `{"action":%d`, &action)
		if say(action+1) != nil {
			return
		}
	}
}

func (f *floor) send(w http.ResponseWriter, r *http.Request) {
	count, err := strconv.Atoi(r.URL.Query().Get("count"))
	interval, err2 := time.ParseDuration(r.URL.Query().Get("interval"))
	payload, err3 := io.ReadAll(r.Body)
	if err != nil || err2 != nil || err3 != nil {
		http.Error(w, "count, interval or body not understood", http.StatusBadRequest)
		return
	}
	frame := socket.AppendServerFrame(nil, socket.OpText, payload)
	f.mu.Lock()
	conns := append([]net.Conn(nil), f.conns...)
	f.mu.Unlock()
	start := time.Now()
	for i := range count {
		time.Sleep(time.Until(start.Add(time.Duration(i) * interval)))
		for _, c := range conns {
			c.Write(frame) // a client that is gone shows in the count of the load
		}
	}
}

// floorCost measures the bare server: count frames of payload to n sockets, one every interval. It returns the CPU per
// delivery.
func floorCost(ctx context.Context, dir string, payload []byte, n, count int, interval time.Duration) (time.Duration, error) {
	p, stop, err := startFloor(dir)
	if err != nil {
		return 0, err
	}
	defer stop()
	return measureFloor(ctx, p, payload, n, count, interval)
}

// startFloor starts a bare server.
func startFloor(dir string) (p *process.Process, stop func(), err error) {
	self, err := os.Executable()
	if err == nil {
		dir, err = os.MkdirTemp(dir, "innkeeper-floor-")
	}
	if err != nil {
		return nil, nil, err
	}
	if p, err = process.Start(dir+"/log", self, "floor"); err != nil {
		os.RemoveAll(dir)
		return nil, nil, err
	}
	return p, func() { p.Stop(); os.RemoveAll(dir) }, nil
}

// greetedCost is the CPU of a bare server for each of n clients that connect, attach to a channel, and do so times more, leaving it
// before.
func greetedCost(ctx context.Context, dir string, n, more int) (connected, cycle time.Duration, err error) {
	p, stop, err := startFloor(dir)
	if err != nil {
		return 0, 0, err
	}
	defer stop()
	addr, err := firstLine(ctx, p)
	if err != nil {
		return 0, 0, err
	}
	begun, err := p.CPU()
	if err != nil {
		return 0, 0, err
	}
	f, err := load.Open(ctx, []load.Node{{Addr: addr, Path: greeted}}, n, 1<<10, func(int) string { return "bench:floor" }, nil)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	open, err := p.CPU()
	if err != nil || more == 0 {
		return (open - begun) / time.Duration(n), 0, err
	}
	err = each(ctx, f, func(ctx context.Context, c *load.Client) error {
		for range more {
			if err := errors.Join(c.Detach(ctx, "bench:floor"), c.Attach(ctx, "bench:floor")); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	end, err := p.CPU()
	return (open - begun) / time.Duration(n), (end - open) / time.Duration(n*more), err
}

func measureFloor(ctx context.Context, p *process.Process, payload []byte, n, count int, interval time.Duration) (time.Duration, error) {
	addr, err := firstLine(ctx, p)
	if err != nil {
		return 0, err
	}
	counts := load.NewCounters(n)
	var conns []net.Conn
	var wg sync.WaitGroup
	defer wg.Wait()
	defer func() {
		for _, c := range conns {
			c.Close()
		}
	}()
	for i := range n {
		conn, r, err := socket.Dial(addr, "/", fanoutBuffer)
		if err != nil {
			return 0, err
		}
		conns = append(conns, conn)
		wg.Go(func() {
			socket.Read(r, func(byte, []byte) error { counts.Add(i); return nil })
		})
	}
	before, err := p.CPU()
	if err != nil {
		return 0, err
	}
	query := url.Values{"count": {strconv.Itoa(count)}, "interval": {interval.String()}}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/send?"+query.Encode(), strings.NewReader(string(payload)))
	if err != nil {
		return 0, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	res.Body.Close()
	if err := counts.Await(ctx, int64(count), nil); err != nil {
		return 0, fmt.Errorf("floor: %w", err)
	}
	after, err := p.CPU()
	return (after - before) / time.Duration(n*count), err
}

// firstLine waits for the first line of a process's output.
func firstLine(ctx context.Context, p *process.Process) (string, error) {
	for {
		text, err := os.ReadFile(p.Log)
		if err != nil {
			return "", err
		}
		if line, _, ok := strings.Cut(string(text), "\n"); ok {
			return line, nil
		}
		if err := p.Alive(); err != nil {
			return "", err
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}
