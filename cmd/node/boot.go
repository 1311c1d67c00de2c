package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/xid"

	"innkeeper/actor/turn"
	"innkeeper/archive/stored"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/replication/replicas"
	"innkeeper/cluster"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/diskhealth"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/attributes"
	"innkeeper/cmd/node/compat"
	"innkeeper/cmd/node/gatewaynode"
	"innkeeper/cmd/node/memberevents"
	"innkeeper/cmd/node/terms"
	"innkeeper/raftstore"
	"innkeeper/transport/ably/rest"
	"innkeeper/transport/admin"
	"innkeeper/transport/admin/audit"
	"innkeeper/transport/admin/overview"
	"innkeeper/transport/arrivals"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/certs/issuance"
	"innkeeper/transport/control/applied"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/inspect"
	"innkeeper/transport/dispatch/rules"
	"innkeeper/transport/gateway"
	"innkeeper/transport/hook"
	"innkeeper/transport/limits/enforcer"
	"innkeeper/transport/limits/peraddress"
	"innkeeper/transport/meter/recorder"
	"innkeeper/transport/peers"
	"innkeeper/transport/standing"
	"innkeeper/transport/tracing/hops"
	"innkeeper/transport/ws"
)

// boot is one life of a node: from a fresh boot id to its stop, or to being declared dead.
type boot struct {
	id   string
	node *Node
	log  *slog.Logger

	store      *raftstore.Store
	cluster    *cluster.Cluster
	regional   *regionalGateways
	clock      *clock.Clock
	host       *channel.Host
	replicas   *replicas.Table  // that are in sync
	messages   *stored.Messages // on disk
	registrar  registrar        // the host, for what gateways say
	hops       *hops.Recorder   // nil: tracing is off
	gateway    *gateway.Gateway
	turns      turn.Turns
	dispatcher *dispatch.Dispatcher
	taps       *dispatch.Taps
	hooks      *hook.Set
	inspector  *inspect.Service
	keys       *auth.Keys
	authority  *authority.Authority
	tables     *tables.Follower
	applied    *applied.Keeper
	members    *membership
	levelGate  *compat.Gate

	memberEvents *memberevents.Switch

	adminRelay *admin.Relay
	meter      *recorder.Recorder
	requests   func() map[string]rest.Requests // of the REST API
	limits     *enforcer.Enforcer
	rules      *rules.Set
	lifecycle  *rules.Lifecycle
	overview   *overview.Service
	peers      *peers.Directory
	dialects   dialectState
	centrifugo centrifugoDialect
	audit      *audit.Trail
	orderer    *issuance.Orderer // nil without ACME
	perAddress *peraddress.Limiter
	servers    []*http.Server
	unrelieve  func() // nil until clients are served

	diskMonitor *diskhealth.Monitor

	settings atomic.Pointer[channelSettings]
	admin    atomic.Pointer[http.Handler] // nil until it is served
	clients  http.Handler                 // of the client listener
	reload   chan struct{}                // nudge: the configuration in force may have changed
	using    sync.Mutex                   // held by useConfig
	adopts   atomic.Bool                  // apps of files take in what operators have made under their ids

	refused  bool            // the configuration contradicts the cluster: nothing is done any more; the observer's
	held     atomic.Bool     // whether the observer was told of a lease
	caughtUp atomic.Bool     // held was true once: the log, and what follows it, have what was agreed on before this boot
	watch    *standing.Watch // ends requests that wait for a cluster from which this node is cut off
	brake    arrivals.Brake
	stopping atomic.Bool
	alone    atomic.Pointer[time.Time] // since when this boot is without a lease
	// unsettled is what the cluster still does to take a new node in; nil when it has.
	unsettled atomic.Pointer[string]
	leads     chan struct{}      // nudge: held changed
	fatal     chan error         // capacity 1: the log cannot go on
	dead      chan struct{}      // closed when the cluster declared this boot dead
	end       context.CancelFunc // ends the goroutines below
	waiting   sync.WaitGroup

	hung   context.Context // ends failedTimeout after a failure, for that reason: what has not stopped by then never will
	giveUp context.CancelCauseFunc
}

// failedTimeout bounds the end of a boot that failed. The partition log alone may take most of it when its disk hangs.
const failedTimeout = 40 * time.Second

// start builds everything and starts it, from the bottom up: links and gossip, the partition log, the features that follow the
// log, then channels and connections. On error nothing is left running but the listeners, which the caller closes.
func (n *Node) start(ctx context.Context, e *ears) (*boot, error) {
	life, end := context.WithCancel(context.Background())
	b := &boot{
		id: xid.New().String(), node: n, log: n.log.With("node", n.disk.NodeID()),
		watch: standing.NewWatch(), fatal: make(chan error, 1), dead: make(chan struct{}), end: end, leads: make(chan struct{}, 1), reload: make(chan struct{}, 1),
	}
	b.hung, b.giveUp = context.WithCancelCause(context.Background())
	b.alone.Store(new(time.Now()))
	b.levelGate = compat.NewGate()
	cfg := n.inForce.Load()
	static, err := terms.Keys(cfg.Apps)
	if err != nil {
		return nil, err
	}
	b.keys = auth.NewKeys(static)
	b.setIssuers(cfg.Apps)
	if err := b.newCluster(e); err != nil {
		return nil, err
	}
	b.clock = b.newClock()
	b.members.clock, b.keys.Clock = b.clock, b.clock
	if err := b.openLog(); err != nil {
		return nil, err
	}
	b.replicas = replicas.New(partitionLog{b.store}, clusterView{b}.Table)
	if err := b.openMessages(); err != nil {
		b.cluster.Stop(false)
		b.store.Close()
		return nil, err
	}
	b.diskMonitor = b.newDiskMonitor()
	fresh := !b.store.HasState() && !b.isGateway()
	b.newFeatures(static)
	b.newRules()
	b.memberEvents = b.newMemberEvents()
	b.newChannels()
	publicGuard := b.guardPusher()
	b.applyDialects()
	if b.dispatcher, err = b.newDispatcher(); err != nil {
		b.close()
		return nil, err
	}
	b.memberEvents.Refresh()
	b.overview = b.newOverview()
	b.inspector = b.newInspector()
	b.audit = audit.New(audit.Config{Log: partitionLog{b.store}, Node: n.disk.NodeID(), Stale: b.stale, Now: b.clock.Now, Logger: b.log})
	if planted != nil {
		run := planted(b)
		b.waiting.Go(func() { run(life) })
	}
	if err := b.cluster.Start(ctx); err != nil {
		b.close()
		return nil, err
	}
	if fresh {
		b.unsettled.Store(new("it is new"))
		b.waiting.Go(func() { b.settle(life) })
	}
	b.waiting.Go(func() { b.clock.Run(life) })
	b.waiting.Go(func() { b.follow(life) })
	b.waiting.Go(func() { b.tables.Run(life) })
	b.serve(e)
	b.serveCentrifugo(life, e)
	b.unrelieve = b.relieve()
	b.waiting.Go(func() { b.followConfig(life, cfg) })
	b.waiting.Go(func() { b.levelGate.Run(life, b.store, b.usage, b.log) })
	b.waiting.Go(func() { b.memberEvents.Run(life) })
	b.waiting.Go(func() {
		if b.store.WaitLevel(life, raftstore.Level3) == nil {
			b.host.Reconfigure() // Settings.RegionEvents depends on the level
		}
	})
	b.waiting.Go(func() { publicGuard.Run(life) })
	b.waiting.Go(func() { b.meter.Run(life) })
	b.waiting.Go(func() { b.limits.Run(life) })
	if !b.isGateway() {
		b.waiting.Go(func() { b.watchDisk(life) })
		b.waiting.Go(func() { b.applied.Run(life) })
		b.waiting.Go(func() { b.overview.Run(life) })
	}
	if b.orderer != nil {
		b.waiting.Go(func() { b.orderer.Run(life) })
	}
	if cpu := n.opts.CPU; cpu != nil {
		b.waiting.Go(func() { b.brakeClients(life, cpu) })
	}
	return b, nil
}

// self is this boot as channels name it.
func (b *boot) self() frame.GatewayID {
	return frame.GatewayID{Node: b.node.disk.NodeID(), Boot: b.id}
}

// newCluster makes the membership of this boot and its links to other nodes. They start last.
func (b *boot) newCluster(e *ears) (err error) {
	n, c, self := b.node, b.node.cfg, b.self()
	b.members = &membership{boot: b.id, leading: make(chan struct{}, 1)}
	b.regional = newRegionalGateways(b)
	b.cluster, err = cluster.New(cluster.Config{
		NodeID: self.Node, BootID: self.Boot, ClusterID: cmp.Or(n.disk.ClusterID(), c.Cluster.ID),
		ClusterAdvertise: c.Node.ClusterAdvertise, GossipAdvertise: c.Node.GossipAdvertise,
		ClientAddr: n.ClientAddr(), AdminAddr: n.AdminAddr(), Attributes: attributes.Of(&c),
		ClusterListener: e.cluster, GossipListener: e.gossip, GossipPacket: e.packet, Net: n.net, Keys: n.keys,
		Log: b.members, Mirror: b.members, Observer: (*observer)(b), InSync: func(part uint32) []string { return b.replicas.Holders(part, clusterView{b}.Members()) },
		Needed: func(ctx context.Context) error { return b.overview.Whole(ctx) },
		Level:  int(cmp.Or(n.opts.Level, raftstore.LevelNewest)), Kinds: kindLevels, Multicast: b.regional.node,
		OnTwin: func(err *cluster.TwinError) { b.fail(err) },
		Join:   c.Node.Join, BootstrapExpect: c.Node.BootstrapExpect, Partitions: c.Cluster.Partitions,
		TrustRefused: c.Cluster.TrustRefused == nil || *c.Cluster.TrustRefused,
		Relay:        c.Cluster.Relay == nil || *c.Cluster.Relay,
		Boottime:     n.opts.Boottime, Logger: b.log,
		Stalled: b.stalled, Turns: &b.turns, MayJoin: func() bool { return b.clock.Settled() && b.diskMonitor.MayJoin() },
	})
	if err != nil {
		return n.awaitsGossip(err)
	}
	b.cluster.Handle(protocol.KindToOwner, b.onToOwner)
	b.cluster.Handle(protocol.KindToGateway, b.onToGateway)
	b.cluster.Handle(protocol.KindToHost, b.onToHost)
	b.cluster.HandleRequest(protocol.KindForward, b.onForward)
	b.cluster.HandleRequest(protocol.KindDrain, b.onDrain)
	return nil
}

// openLog opens the partition log, whose Raft runs over the cluster's links.
func (b *boot) openLog() (err error) {
	n, c := b.node, b.node.cfg
	log := raftstore.Config{
		NodeID: n.disk.NodeID(), Disk: n.disk, DiskObserver: &n.diskRecord.writes,
		Listener: b.cluster.RaftListener(), DialNode: b.cluster.DialRaft,
		Forward: forwarder{b}, Logger: b.log, ClusterID: c.Cluster.ID,
		Retention: c.StateEvents.Retention, RetentionMax: c.StateEvents.RetentionMax,
		RetentionMaxBytes: b.retained(c.StateEvents.RetentionMaxBytes), RetentionAge: c.StateEvents.RetentionAge,
		Mirror: b.isGateway(), Unmirrored: gatewaynode.Unmirrored,
		OnFatal: b.fail, Clock: b.clock,
		Boot: b.id, Release: n.release(), Level: n.opts.Level,
		Linked: func(node string) raftstore.Level { return raftstore.Level(b.cluster.PeerLevel(node)) },
	}
	if n.opts.Log != nil {
		n.opts.Log(&log)
	}
	b.store, err = raftstore.Open(log)
	if err == nil {
		b.members.store = b.store
		err = b.checkNewDir()
	}
	if err == nil {
		return nil
	}
	b.cluster.Stop(false)
	if b.store != nil {
		b.store.Close()
	}
	if errors.Is(err, raftstore.ErrWrongCluster) {
		err = fmt.Errorf("cluster.id: %w; use the data directory of the right cluster, or correct cluster.id", err)
	}
	return err
}

// newChannels makes the host, which owns channels, and the gateway, which holds connections.
func (b *boot) newChannels() {
	n, c, self := b.node, b.node.cfg, b.self()
	b.setSettings(n.inForce.Load())
	b.hops = hops.New(n.tracer)
	log := joined[channel.Log](n.opts.joints.log, obligations{b.store})
	toGateways, multicaster := b.regional.forHost()
	b.host = channel.NewHost(channel.HostConfig{
		Tap: b.taps, Clock: b.clock, Members: b.store.ChannelMembers, Regions: b.store.ChannelRegions,
		Log: b.hops.Log(log), Gateways: b.hops.Gateways(toGateways), Multicaster: multicaster, Hosts: hosts{b}, Self: self, Lease: lease{b.cluster},
		Archive: b.archive(), Level: b.level, Records: b.replicas, Replicas: *c.Channels.Replicas,
		Settings: b.settingsOfChannel, Admission: openings{b.limits, n.opts.Resources}, Room: b.room, Partitions: c.Cluster.Partitions,
		RestartGraceUntil: b.graceEnd, Series: b.id, Logger: b.log, Turns: &b.turns,
	})
	b.registrar = b.hops.Owner(joined[registrar](n.opts.joints.registrar, b.host))
	b.gateway = gateway.New(gateway.Config{
		Owners: &owners{b, self, bootHash(self.Boot)}, Auth: b.keys, Partitions: c.Cluster.Partitions,
		NodeID: self.Node, Boot: self.Boot, Peers: b.peers, Nodes: b.newRelay(), Logger: b.log, Lifecycle: b.lifecycle.Of,
		Gates: b.limits.Gates, Purse: b.limits.Purse, MaxChannels: c.Channels.PerConnection,
		Brake: &b.brake, Grace: b.graceOfClients, Tracer: n.tracer, Turns: &b.turns, Hooks: b.hooks.For,
		Compression: ws.Compression{Enabled: c.WebSocket.Compression, Level: c.WebSocket.CompressionLevel, MinSize: c.WebSocket.CompressionMinSize},
	})
	b.gateway.Fence(false) // until there is a lease: before, neither owners nor keys made at run time are known
}

// fail ends this boot, and with it the node. Only the first reason counts.
func (b *boot) fail(err error) {
	select {
	case b.fatal <- err:
		time.AfterFunc(failedTimeout, func() { b.giveUp(err) })
	default:
	}
}

// checkNewDir refuses to found a cluster where a certain one is expected: a new one has an id of its own.
func (b *boot) checkNewDir() error {
	c := b.node.cfg
	if c.Cluster.ID == "" || b.store.HasState() {
		return nil
	}
	if err := foundsAnother(&c); err != nil {
		return err
	}
	b.log.Warn("the data directory is new and cluster.id is set: waiting to join that cluster instead of bootstrapping one", "cluster", c.Cluster.ID, "join", c.Node.Join)
	return nil
}

// checkCluster refuses a configuration that contradicts what the cluster has agreed on, and a cluster that this version
// cannot serve.
func (b *boot) checkCluster() error {
	v := b.store.View()
	want := b.node.cfg.Cluster.ID
	if want != "" && v.ClusterID != "" && want != v.ClusterID {
		return ofAnother(&b.node.cfg, v.ClusterID)
	}
	if n := len(v.Table.Slots); n > 0 {
		if err := ring.CheckPartitions(n); err != nil {
			return fmt.Errorf("the cluster in %s was founded with a number of partitions that this version does not serve: %w", b.node.cfg.Node.DataDir, err)
		}
	}
	return nil
}

// follow lets the dispatcher run while this node leads and may act, and passes the nudges on to the cluster room.
func (b *boot) follow(life context.Context) {
	for {
		b.dispatcher.Lead(b.store.IsLeader() && b.held.Load())
		select {
		case <-b.store.LeaderChanged():
			nudge(b.members.leading)
		case <-b.leads:
		case <-life.Done():
			b.dispatcher.Lead(false)
			return
		}
	}
}

// stop ends everything. Graceful: clients are told to go elsewhere and the cluster that this node leaves. The error is what
// broke meanwhile. A boot that failed may never close, since parts of it wait for a disk: it is left behind then, and the process ends.
func (b *boot) stop(graceful bool) (err error) {
	b.stopping.Store(true)
	if graceful {
		graceful, err = b.leave()
	}
	b.cluster.Stop(graceful)
	closed := make(chan error, 1)
	go func() { closed <- b.close() }()
	select {
	case broke := <-closed:
		return cmp.Or(err, broke)
	case <-b.hung.Done():
		b.log.Error("the failed node did not stop in time; abandoning it", "timeout", failedTimeout)
		return cmp.Or(err, context.Cause(b.hung))
	}
}

// close ends what start built, in reverse, after the cluster was stopped. The error is that of the log.
func (b *boot) close() error {
	b.end()
	b.gateway.Refuse() // clients that were to stay for a moment go now, not when all below has ended
	for _, s := range b.servers {
		s.Close()
	}
	if b.unrelieve != nil {
		b.unrelieve()
	}
	b.waiting.Wait()
	b.centrifugo.Close()
	if b.dispatcher != nil {
		b.dispatcher.Close()
	}
	b.taps.Close()
	b.hooks.Close()
	b.cluster.Stop(false)
	b.gateway.Close()
	b.host.Close()
	b.replicas.Close()
	return errors.Join(b.messages.Close(), b.store.Close())
}

// ready is nil when this node serves.
func (b *boot) ready() error {
	if reasons := b.readiness().Reasons(); len(reasons) > 0 {
		return errors.New(strings.Join(reasons, "; "))
	}
	return nil
}

// stalled is for how long of the last d this process got no CPU, and why.
func (b *boot) stalled(d time.Duration) (lost time.Duration, why string) {
	s := b.node.opts.CPU.Within(d)
	return s.Lost, s.Cause.String()
}

// lease is the cluster's lease as the host asks for it.
type lease struct{ *cluster.Cluster }

// Held implements channel.Lease.
func (l lease) Held() bool { return l.LeaseHeld() }

// nudge wakes whoever waits on a channel of capacity 1.
func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
