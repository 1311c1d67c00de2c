package cluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"
)

// A gateway node finds the core nodes through the same join addresses as any node. It asks for their gossip member list with
// memberlist's push/pull exchange and pushes an empty list, so it never becomes a gossip member itself.

const (
	gossipPushPull   = 6       // memberlist's message type
	memberListMax    = 1 << 20 // bytes
	discoveryTimeout = 3 * time.Second
)

// pushPullHeader and pushPullNode are memberlist's wire types.
type pushPullHeader struct {
	Nodes, UserStateLen int
	Join                bool
}

type pushPullNode struct {
	Name       string
	Addr, Meta []byte
	Port       uint16
	State      memberlist.NodeStateType
}

// discover asks the join addresses for core nodes while this node has no lease. With a lease, the view has the addresses.
func (g *gatewayNode) discover() {
	c := g.c
	tick := time.NewTicker(joinFirst)
	defer tick.Stop()
	warnAt := time.Now().Add(silentFor)
	for {
		var nodes []gossipNode
		var silent []string
		var err error
		if c.LeaseHeld() {
			warnAt = time.Now().Add(silentFor)
		} else if nodes, err = askSeeds(c.ctx, c.cfg.Net, c.cfg.Join); len(nodes) == 0 {
			silent = c.cfg.Join
		}
		c.gossip.silent.Store(&silent)
		if was := c.gossip.others.Swap(&nodes); !slices.Equal(*was, nodes) {
			c.tend.poke()
		}
		if time.Now().After(warnAt) && c.ctx.Err() == nil {
			warnAt = time.Now().Add(silentAgain)
			if len(silent) > 0 {
				c.log.Warn("no core node answers; node.join must name the gossip addresses of running core nodes", "addresses", strings.Join(silent, ", "), "reason", oneLine(err))
			} else if obstacle := c.JoinObstacle(); obstacle != "" {
				c.log.Warn("this gateway node cannot join the cluster", "reason", obstacle)
			}
		}
		select {
		case <-c.ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// askSeeds returns the gossip members that the first seed to answer knows, preferring a seed that belongs to a cluster. It returns an
// error if there are none.
func askSeeds(ctx context.Context, network Net, seeds []string) (nodes []gossipNode, err error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var mu sync.Mutex
	done := false
	record := func(list []gossipNode, failure error) {
		mu.Lock()
		defer mu.Unlock()
		if err = errors.Join(err, failure); len(list) > 0 && !done {
			nodes = list
			if done = slices.ContainsFunc(list, func(n gossipNode) bool { return n.cluster != "" }); done {
				cancel()
			}
		}
	}
	for _, seed := range seeds {
		asking.Go(func() {
			addrs, failure := resolve(ctx, seed)
			record(nil, failure)
			for _, addr := range addrs {
				asking.Go(func() { record(askSeed(ctx, network, addr)) })
			}
		})
	}
	asking.Wait()
	if len(nodes) == 0 {
		return nil, errors.Join(errors.New("no gossip members found"), err)
	}
	return nodes, nil
}

func askSeed(ctx context.Context, network Net, addr netip.AddrPort) ([]gossipNode, error) {
	conn, err := network.Dial(ctx, addr.String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	header, _ := msgpack.Marshal(pushPullHeader{}) // plain data
	if _, err := conn.Write(append([]byte{gossipPushPull}, header...)); err != nil {
		return nil, err
	}
	nodes, err := readMemberList(conn)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return nodes, nil
}

// readMemberList decodes the answer to a push/pull request, and returns the live nodes ordered by node and boot.
func readMemberList(from io.Reader) (nodes []gossipNode, err error) {
	r := bufio.NewReader(io.LimitReader(from, memberListMax))
	kind, err := r.ReadByte()
	if err != nil {
		return nil, err
	}
	decoder := msgpack.NewDecoder(r)
	if kind != gossipPushPull {
		var refusal struct{ Error string }
		if kind == gossipError && decoder.Decode(&refusal) == nil {
			return nil, errors.New(refusal.Error)
		}
		return nil, errors.New("not a gossip address")
	}
	var header pushPullHeader
	if err := decoder.Decode(&header); err != nil {
		return nil, err
	}
	for range header.Nodes {
		var n pushPullNode
		if err := decoder.Decode(&n); err != nil {
			return nil, err
		}
		node, err := decodeGossipNode(&memberlist.Node{Name: n.Name, Addr: n.Addr, Port: n.Port, Meta: n.Meta})
		if err == nil && node.version == protocolVersion && (n.State == memberlist.StateAlive || n.State == memberlist.StateSuspect) {
			nodes = append(nodes, *node)
		}
	}
	slices.SortFunc(nodes, func(a, b gossipNode) int { return strings.Compare(gossipName(a.Peer), gossipName(b.Peer)) })
	return nodes, nil
}
