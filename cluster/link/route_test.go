package link

import (
	"context"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// chain cuts all connections except those between nodes with consecutive numbers.
func (p *pair) chain() {
	for i := 1; i <= len(p.ends); i++ {
		for j := i + 2; j <= len(p.ends); j++ {
			p.cut(fmt.Sprint("n", i), fmt.Sprint("n", j))
		}
	}
}

func TestRoutedRequestsFollowAChain(t *testing.T) {
	mesh(t, 6, func(p *pair, a, _ *end) {
		for _, e := range p.ends {
			e.servers[KindReserved] = func(_ context.Context, from Peer, b []byte) ([]byte, error) { return append(b, from.Node...), nil }
			e.servers[7] = e.servers[KindReserved]
		}
		p.chain()
		time.Sleep(3 * time.Second)
		via, answer, err := router{a.Manager}.send(a.ctx, "n5", KindReserved, []byte("from "))
		if err != nil || string(answer) != "from n1" || !slices.Equal(via, []string{"n2", "n3", "n4"}) {
			t.Errorf("answer %q through %v, error %v", answer, via, err)
		}
		if _, err := a.RequestIndirectly(a.ctx, "n6", KindReserved, nil); err == nil {
			t.Errorf("a request passed more than %d relays", hopsMax)
		}
		if _, err := a.RequestIndirectly(a.ctx, "n3", 7, nil); err == nil {
			t.Error("an application's request was routed")
		}
	})
}

// A request for a node that has failed must not multiply.
func TestFloodEndsAfterOneHopInAFullMesh(t *testing.T) {
	mesh(t, 6, func(p *pair, a, _ *end) {
		var served atomic.Int64
		for _, e := range p.ends {
			e.servers[kindRouted] = func(ctx context.Context, from Peer, b []byte) ([]byte, error) {
				served.Add(1)
				return router{e.Manager}.serve(ctx, from, b)
			}
		}
		if _, err := a.RequestIndirectly(a.ctx, "n9", KindReserved, nil); err == nil || served.Load() != 5 {
			t.Errorf("%d requests were served, with the result %v", served.Load(), err)
		}
	})
}

// The return from a relay keeps the session and every message.
func TestReturnFromARelay(t *testing.T) {
	mesh(t, 3, func(p *pair, a, b *end) {
		var received [2]atomic.Uint64
		ends := [2]*end{a, b}
		for i, e := range ends {
			e.handlers[7] = func(_ Peer, m []byte) {
				received[i].CompareAndSwap(binary.BigEndian.Uint64(m), binary.BigEndian.Uint64(m)+1)
			}
		}
		p.cut("n1", "n2")
		time.Sleep(4 * time.Second)
		before := [2]uint64{a.Session("n2"), b.Session("n1")}
		if len(a.Status("n2").Via) == 0 || before[0] == 0 {
			t.Fatalf("the link is not relayed: %+v", a.Status("n2"))
		}
		p.net.HealAll()
		const messages = 300
		for n := range uint64(messages) {
			m := binary.BigEndian.AppendUint64(nil, n)
			a.Send("n2", before[0], 7, m, make([]byte, n%2*(recordMax+1)))
			b.Send("n1", before[1], 7, nil, m)
			time.Sleep(50 * time.Millisecond)
		}
		relay := p.ends["n3"]
		if via := a.Status("n2").Via; len(via) > 0 || relay.Stats().Tunnels > 0 || (tunnels{a.Manager}).directAddr("n2") == "" {
			t.Fatalf("the path is %v, and %d tunnels are open", via, relay.Stats().Tunnels)
		}
		relay.close()
		time.Sleep(2 * a.timeout)
		kept := before == [2]uint64{a.Session("n2"), b.Session("n1")}
		if !kept || received[0].Load() != messages || received[1].Load() != messages {
			t.Errorf("session kept: %v; %d and %d messages arrived in order", kept, received[0].Load(), received[1].Load())
		}
	})
}

func FuzzRoutedRequest(f *testing.F) {
	f.Add(routedRequest{origin: Peer{"n1", "b1"}, target: "n2", kind: KindReserved, relays: 2, reached: []string{"n3"}, payload: []byte("x")}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := decodeRoutedRequest(b); err == nil {
			if again, err := decodeRoutedRequest(r.encode()); err != nil || !reflect.DeepEqual(again, r) {
				t.Errorf("%+v became %+v, %v", r, again, err)
			}
		}
	})
}
