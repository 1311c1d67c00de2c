package cluster

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"innkeeper/cluster/secure"
)

// gossip is the address book: it knows which boots others have heard of lately, and where they live. It suggests; what
// counts is what the log says. memberlist brings goroutines of its own; its callbacks only queue.
type gossip struct {
	me      Peer
	log     *slog.Logger
	count   *counters
	cluster func() string           // id of the cluster, "" while it has none
	seeds   []string                // as configured
	wanted  func() []netip.AddrPort // where committed members are to be found
	changed func()                  // called after others changed; does not block
	rejoin  time.Duration

	net  *gossipNet
	self atomic.Pointer[netip.AddrPort] // where others reach this node
	wg   sync.WaitGroup
	ctx  context.Context
	stop context.CancelFunc
	wake nudge // events wait, or meta changed

	meta   atomic.Pointer[[]byte]
	others atomic.Pointer[[]gossipNode]
	silent atomic.Pointer[[]string] // see unanswered

	listMu   sync.RWMutex           // held for writing while list is replaced
	list     *memberlist.Memberlist // nil: none runs
	delegate *gossipDelegate        // of list

	mu      sync.Mutex
	anew    bool                   // what run knows is outdated
	news    map[string]*gossipNode // by name, not yet taken by run; nil: it left
	foreign map[string]bool        // nodes of other clusters that were told about
}

// gossipNode is one boot as gossip knows it.
type gossipNode struct {
	Peer
	gossip netip.AddrPort
	meta
}

// byIP is the node's cluster address with the IP address that gossip has, where it advertises a name; else "". Names of nodes
// that moved may stand for the old address, or for none, until caches forget them.
func (n *gossipNode) byIP() string {
	host, port, err := net.SplitHostPort(n.addr)
	if err != nil || net.ParseIP(host) != nil {
		return ""
	}
	return net.JoinHostPort(n.gossip.Addr().String(), port)
}

func newGossip(cfg *Config, count *counters, cluster func() string, wanted func() []netip.AddrPort, changed func()) (*gossip, error) {
	g := &gossip{
		me: Peer{cfg.NodeID, cfg.BootID}, log: cfg.Logger, count: count,
		cluster: cluster, seeds: cfg.Join, wanted: wanted, changed: changed, rejoin: cfg.RejoinEvery,
		wake: newNudge(), news: map[string]*gossipNode{}, foreign: map[string]bool{},
	}
	g.ctx, g.stop = context.WithCancel(context.Background())
	g.others.Store(&[]gossipNode{})
	g.silent.Store(&[]string{})
	g.meta.Store(&[]byte{})
	if IsGateway(cfg.NodeID) {
		return g, nil // it is never started; gatewayNode.discover fills the address book
	}
	self, err := resolve(g.ctx, cfg.GossipAdvertise)
	if err != nil {
		return nil, fmt.Errorf("cluster: gossip address to advertise: %w", err)
	}
	g.self.Store(&self[0])
	return g, nil
}

// start opens the gossip listeners with the first metadata.
func (g *gossip) start(cfg *Config, m meta) error {
	b := appendMeta(nil, m)
	g.meta.Store(&b)
	g.net = newGossipNet(cfg, g.count)
	if err := g.open(); err != nil {
		g.net.Shutdown()
		return fmt.Errorf("cluster: gossip: %w", err)
	}
	g.wg.Go(g.run)
	g.wg.Go(g.seek)
	if _, err := netip.ParseAddrPort(cfg.GossipAdvertise); err != nil {
		g.wg.Go(func() { g.followName(cfg.GossipAdvertise) })
	}
	return nil
}

// open begins to gossip under the address in self. Called by start, or with listMu held.
func (g *gossip) open() error {
	self := *g.self.Load()
	d := &gossipDelegate{gossip: g}
	conf := memberlist.DefaultLANConfig()
	conf.Name = gossipName(g.me)
	conf.Transport = listNet{g.net, self}
	conf.BindPort, conf.AdvertisePort = int(self.Port()), int(self.Port())
	conf.Delegate, conf.Events, conf.Alive = d, d, d
	conf.Logger = log.New(gossipLog{g.log}, "", 0)
	conf.TCPTimeout = 3 * time.Second
	conf.PushPullInterval = 15 * time.Second
	conf.EnableCompression = false
	conf.UDPBufferSize -= secure.PacketOverhead
	conf.AwarenessMaxMultiplier = 2 // a probe under way outlives Stop by this many probe intervals
	list, err := memberlist.Create(conf)
	if err != nil {
		return err
	}
	g.list, g.delegate = list, d
	return nil
}

// end leaves the gossip, and tells the others first if they shall know. Called with listMu held.
func (g *gossip) end(leave bool) {
	if g.list == nil {
		return
	}
	if leave {
		g.list.Leave(500 * time.Millisecond)
	}
	g.delegate.over.Store(true)
	g.list.Shutdown()
	g.list = nil
}

// close stops gossip; leave tells the others first.
func (g *gossip) close(leave bool) {
	g.stop()
	if g.net == nil {
		return
	}
	g.listMu.Lock()
	if leave && g.list != nil {
		g.list.Leave(500 * time.Millisecond)
	}
	g.net.Shutdown()
	g.end(false)
	g.listMu.Unlock()
	g.wg.Wait()
}

// join exchanges what is known with the node at an address.
func (g *gossip) join(addr string) error {
	g.listMu.RLock()
	list := g.list
	g.listMu.RUnlock()
	if list == nil {
		return net.ErrClosed
	}
	_, err := list.Join([]string{addr})
	return err
}

// tell changes this node's metadata.
func (g *gossip) tell(m meta) {
	b := appendMeta(nil, m)
	if old := g.meta.Swap(&b); !slices.Equal(*old, b) {
		g.wake.poke()
	}
}

// nodes lists the others that gossip holds to be alive, by node and boot.
func (g *gossip) nodes() []gossipNode {
	mine := g.cluster()
	var nodes []gossipNode
	for _, n := range *g.others.Load() {
		// Some may have got in before this node had a cluster.
		if n.cluster == "" || mine == "" || n.cluster == mine {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// run turns events into the list of others.
func (g *gossip) run() {
	known := map[string]gossipNode{}
	told := *g.meta.Load()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.wake:
		}
		if m := *g.meta.Load(); !slices.Equal(m, told) {
			told = m
			g.listMu.RLock()
			list := g.list
			g.listMu.RUnlock()
			if list != nil {
				list.UpdateNode(time.Millisecond) // broadcast all the same when the time is over
			}
		}
		g.mu.Lock()
		news, anew := g.news, g.anew
		g.news, g.anew = map[string]*gossipNode{}, false
		g.mu.Unlock()
		if anew {
			clear(known)
		}
		for name, node := range news {
			if node == nil {
				delete(known, name)
			} else {
				known[name] = *node
			}
		}
		others := slices.SortedFunc(maps.Values(known), func(a, b gossipNode) int {
			return strings.Compare(gossipName(a.Peer), gossipName(b.Peer))
		})
		g.others.Store(&others)
		g.changed()
	}
}

// gossipName is a boot's name in gossip. Gossip does not report a quick restart under the same name, and hides one that
// returns on another address.
func gossipName(p Peer) string { return p.Node + "/" + p.Boot }

func parseGossipName(name string) (Peer, error) {
	node, boot, ok := strings.Cut(name, "/")
	if !ok || validID("node id", node) != nil || validID("boot id", boot) != nil {
		return Peer{}, fmt.Errorf("%w: gossip name %q", errWire, name)
	}
	return Peer{node, boot}, nil
}

func decodeGossipNode(n *memberlist.Node) (*gossipNode, error) {
	p, err := parseGossipName(n.Name)
	if err != nil {
		return nil, err
	}
	m, err := decodeMeta(n.Meta)
	if err != nil {
		return nil, err
	}
	ip, ok := netip.AddrFromSlice(n.Addr)
	if !ok {
		return nil, errWire
	}
	return &gossipNode{Peer: p, gossip: netip.AddrPortFrom(ip.Unmap(), n.Port), meta: m}, nil
}

// gossipDelegate is gossip as memberlist calls it. None of the methods may block: memberlist holds its locks.
type gossipDelegate struct {
	*gossip
	over atomic.Bool // its memberlist was shut down, of which some timers may still come
}

var errForeign = errors.New("cluster: the node belongs to a different cluster")

// NotifyAlive keeps nodes of other clusters and versions out.
func (d *gossipDelegate) NotifyAlive(n *memberlist.Node) error {
	g := d.gossip
	node, err := decodeGossipNode(n)
	if err == nil {
		mine := g.cluster()
		switch {
		case node.version != protocolVersion:
			err = fmt.Errorf("%w: protocol version %d, here %d", errForeign, node.version, protocolVersion)
		case node.cluster != "" && mine != "" && node.cluster != mine:
			err = fmt.Errorf("%w: cluster id %s, here %s", errForeign, node.cluster, mine)
		default:
			return nil
		}
	}
	d.queue(n.Name, nil) // it may have got in while one of us had no cluster
	g.count.gossipForeign.Add(1)
	g.mu.Lock()
	first := !g.foreign[n.Name]
	if len(g.foreign) < 1024 {
		g.foreign[n.Name] = true
	}
	g.mu.Unlock()
	if first {
		g.log.Warn("ignored gossip about a node of a different cluster or protocol version", "member", n.Name, "address", n.Address(), "reason", err)
	}
	return err
}

func (d *gossipDelegate) queue(name string, node *gossipNode) {
	if name == gossipName(d.me) || d.over.Load() {
		return
	}
	d.mu.Lock()
	d.news[name] = node
	d.mu.Unlock()
	d.wake.poke()
}

func (d *gossipDelegate) NotifyJoin(n *memberlist.Node) {
	if node, err := decodeGossipNode(n); err == nil {
		d.queue(n.Name, node)
	}
}

func (d *gossipDelegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }
func (d *gossipDelegate) NotifyLeave(n *memberlist.Node)  { d.queue(n.Name, nil) }

func (d *gossipDelegate) NodeMeta(limit int) []byte {
	m := *d.meta.Load()
	if len(m) > limit {
		return nil // cannot be: see idMax
	}
	return m
}

func (d *gossipDelegate) NotifyMsg([]byte)                {}
func (d *gossipDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *gossipDelegate) LocalState(bool) []byte          { return nil }
func (d *gossipDelegate) MergeRemoteState([]byte, bool)   {}
