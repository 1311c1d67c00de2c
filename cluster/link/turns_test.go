package link

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/actor/turn"
	"innkeeper/cluster/rawsocket"
	"innkeeper/cluster/secure"
)

// overLoopback makes two ends of links, n0 and n1, on sockets of this machine.
func overLoopback(tb testing.TB, network Net, keys *secure.Keys, tweak func(*Config)) (ends [2]*end) {
	for i := range ends {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			tb.Fatal(err)
		}
		ln = rawListener{ln}
		network := Net(rawNet{network})
		if keys != nil {
			ln, network = keys.Listen(ln, RefusePlain), secureNet{network, keys}
		}
		ends[i] = newEnd(Peer{fmt.Sprint("n", i), "b"}, "", network, ln, time.Now(), tweak)
	}
	return ends
}

// link starts both ends and waits until they are linked. Handlers are to be set before.
func link(tb testing.TB, ends [2]*end) {
	for _, e := range ends {
		e.Start()
		tb.Cleanup(e.close)
	}
	ends[0].ensure("n1", ends[1].mux.ln.Addr().String())
	for ends[0].Session("n1") == 0 {
		<-ends[0].news
	}
}

// TestTurnsKeepOrder: messages are sent outside of turns and their answers within, over sockets with little room for either.
func TestTurnsKeepOrder(t *testing.T) {
	t.Run("plain", func(t *testing.T) { turnsKeepOrder(t, nil) })
	t.Run("encrypted", func(t *testing.T) {
		keys, err := secure.New(slog.New(slog.DiscardHandler), []string{secure.NewSecret()})
		if err != nil {
			t.Fatal(err)
		}
		turnsKeepOrder(t, keys)
	})
}

func turnsKeepOrder(t *testing.T, keys *secure.Keys) {
	ends := overLoopback(t, tightNet{}, keys, func(c *Config) { c.Turns = &turn.Turns{} })
	const senders, each = 6, 500
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var next [senders]uint32 // touched by the reader alone
	var heard atomic.Int64
	all, underway := make(chan struct{}), make(chan struct{}, 1000) // less than what may wait for a peer
	ends[1].handlers[7] = func(from Peer, payload []byte) {
		if !ends[1].send(from.Node, 0, frameMessage, 8, nil, payload) {
			t.Error("an answer was not sent")
		}
	}
	ends[0].handlers[8] = func(_ Peer, payload []byte) {
		sender, n := payload[0], binary.LittleEndian.Uint32(payload[1:])
		if n != next[sender] {
			t.Errorf("of sender %d came %d instead of %d", sender, n, next[sender])
			cancel()
		}
		next[sender] = n + 1
		if h := heard.Load(); h%500 == 0 && h+int64(cap(underway)) < senders*each {
			for len(underway) < cap(underway) && ctx.Err() == nil {
				runtime.Gosched() // until all sockets are full
			}
		}
		<-underway
		if heard.Add(1) == senders*each {
			close(all)
		}
	}
	link(t, ends)
	var wg sync.WaitGroup
	for s := range senders {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(2, uint64(s)))
			for n := range uint32(each) {
				select {
				case underway <- struct{}{}:
				case <-ctx.Done():
					return
				}
				payload := make([]byte, 5+r.IntN(900)) // sixteen answers fit into a turn
				payload[0] = byte(s)
				binary.LittleEndian.PutUint32(payload[1:], n)
				if !ends[0].send("n1", 0, frameMessage, 7, nil, payload) {
					t.Errorf("sender %d: message %d was not sent", s, n)
					return
				}
			}
		})
	}
	wg.Wait()
	select {
	case <-all:
	case <-ctx.Done():
		t.Fatalf("%d of %d answers came", heard.Load(), senders*each)
	}
}

// TestControlRequestsSurviveAFullSocket sends requests that the socket accepts only in part, so that their senders and the writer goroutine
// take turns at writing.
func TestControlRequestsSurviveAFullSocket(t *testing.T) {
	keys, err := secure.New(slog.New(slog.DiscardHandler), []string{secure.NewSecret()})
	if err != nil {
		t.Fatal(err)
	}
	for name, keys := range map[string]*secure.Keys{"plain": nil, "encrypted": keys} {
		t.Run(name, func(t *testing.T) {
			ends := overLoopback(t, tightNet{}, keys, func(*Config) {})
			ends[1].HandleRequest(KindReserved, func(_ context.Context, _ Peer, m []byte) ([]byte, error) { return m, nil })
			link(t, ends)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			for ends[0].requests.control.connFor("n1", KindReserved) == nil && ctx.Err() == nil {
				runtime.Gosched()
			}
			var senders sync.WaitGroup
			for sender := range 4 {
				senders.Go(func() {
					for n := range 5 + 5*sender { // the last sender ends alone, so no later request completes its writes
						request := bytes.Repeat([]byte{byte(sender), byte(n)}, []int{10, 8000, 8000, 8000, 20_000}[(n+sender)%5])
						if response, err := ends[0].Request(ctx, "n1", KindReserved, request); !bytes.Equal(response, request) {
							t.Errorf("a request of %d bytes was answered with %d other ones: %v", len(request), len(response), err)
							return
						}
					}
				})
			}
			senders.Wait()
		})
	}
}

// tightNet is the operating system's network, with sockets that take little at once.
type tightNet struct{ realNet }

func (n tightNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.realNet.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return c, c.(*net.TCPConn).SetWriteBuffer(4 << 10)
}

// secureNet is a network on which connections to other nodes are made with the secret.
type secureNet struct {
	Net
	keys *secure.Keys
}

func (n secureNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.keys.Dial(ctx, addr, n.Net.Dial)
}

// rawNet and rawListener wrap connections with package rawsocket.
type rawNet struct{ Net }

func (n rawNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Net.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return rawsocket.New(c), nil
}

type rawListener struct{ net.Listener }

// Accept implements net.Listener.
func (l rawListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return rawsocket.New(c), nil
}
