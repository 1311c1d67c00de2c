package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/archive"
	"innkeeper/cluster"
	"innkeeper/cluster/secure"
	"innkeeper/cluster/stall"
	"innkeeper/cmd/internal/neterr"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/gatewaynode"
	"innkeeper/cmd/node/ownnames"
	"innkeeper/raftstore"
	"innkeeper/transport/auth/issuers"
	"innkeeper/transport/centrifugo/listeners"
	"innkeeper/transport/limits/resources"
	"innkeeper/transport/tracing"
)

// Options are what a node is built from.
type Options struct {
	Config config.Config
	// Net is the network under the node; nil is the machine's.
	Net cluster.Net
	// Disk is where the log lives; nil is Config.Node.DataDir.
	Disk raftstore.Disk
	// MessageFS holds the stored messages below Config.Node.DataDir; nil is the machine's file system. For simulations.
	MessageFS archive.FS
	// Boottime is a clock that goes on while the machine is suspended; nil is CLOCK_BOOTTIME.
	Boottime func() time.Duration
	// ClockSkew is added to the wall clock on every read, to inject clock faults in simulations; nil is no skew.
	ClockSkew func() time.Duration
	// Logger takes what the node says about itself; nil drops it.
	Logger *slog.Logger
	// Release is the version of this program, for people; "" is the module's, as the Go toolchain recorded it.
	Release string
	// LostLogLines counts lines that Logger could not deliver, for the metrics; nil is none.
	LostLogLines func() uint64
	// Resources admits clients, channels and messages by what this process has descriptors and memory for. The caller runs it.
	// nil admits all.
	Resources *resources.Guard
	// CPU notices when this process gets none; nil: nothing does. The caller runs it.
	CPU *stall.Watch
	// Log may change how the log runs before it is opened, where its own defaults do not fit; nil leaves them. For
	// simulations.
	Log func(*raftstore.Config)
	// Level is the feature level that the node announces; 0 is the newest. For simulations of downgrades.
	Level raftstore.Level

	// TrustAdmin lets everybody use the control API where there are no tokens, from whatever address. For simulations, whose
	// networks have no loopback.
	TrustAdmin bool

	joints joints
}

// Node is one process's part of a cluster. Run and Kill are called once; the rest may be called at any time.
type Node struct {
	opts Options
	cfg  config.Config // as of the start; see inForce
	net  cluster.Net
	disk raftstore.Disk
	log  *slog.Logger

	keys     *secure.Keys    // of the cluster
	issuers  *issuers.Keeper // outlives boots, so that keys are there while their address is not
	ownsDisk bool
	repairs  repairs // of Run's goroutine
	certs    certificates
	tracer   *tracing.Tracer                // nil: tracing is off
	addr     atomic.Pointer[addresses]      // as bound: port 0 and names are resolved when they are
	waits    atomic.Pointer[ownnames.Error] // what Run waits for; nil for nothing

	inForce   atomic.Pointer[config.Config] // cfg with what was reloaded, and with the apps that were applied to the whole cluster
	file      atomic.Pointer[[]config.App]  // the apps of the own file
	reloading sync.Mutex                    // held by what replaces inForce

	diskRecord diskRecord

	issuersRead lastRead[issuerOf, issuers.Issuer]
	targetsRead lastRead[config.TLS, *tls.Config]

	mu      sync.Mutex
	ears    *ears // bound by New, taken by the first boot
	boot    atomic.Pointer[boot]
	started chan struct{}
	once    sync.Once
	drain   chan struct{}
	drained sync.Once
	kill    chan struct{}
	killed  sync.Once
	done    chan struct{}
}

// addresses are where a node listens, with ports resolved.
type addresses struct{ client, admin, cluster, gossip string }

// ears are the bound listeners of one boot.
type ears struct {
	client, admin, cluster, gossip net.Listener
	packet                         net.PacketConn
	centrifugoAPI, centrifugoGRPC  listeners.Listener
}

func (e *ears) close() {
	for _, c := range []io.Closer{e.client, e.admin, e.cluster, e.gossip, e.packet, e.centrifugoAPI.Socket, e.centrifugoGRPC.Socket} {
		if c != nil {
			c.Close()
		}
	}
}

// New opens the disk and binds the addresses, so that a port or a data directory in use is reported before anything
// runs. The node does nothing until Run, which also waits for names among the addresses that do not resolve yet.
func New(o Options) (*Node, error) {
	n := &Node{
		opts: o, cfg: o.Config.Completed(), net: o.Net, disk: o.Disk, log: o.Logger,
		started: make(chan struct{}), drain: make(chan struct{}), kill: make(chan struct{}), done: make(chan struct{}),
	}
	if n.log == nil {
		n.log = slog.New(slog.DiscardHandler)
	}
	if n.net == nil {
		n.net = hostNet{}
	}
	var err error
	if n.keys, err = secure.New(n.log, n.cfg.Cluster.Secrets); err != nil {
		return nil, fmt.Errorf("cluster.secrets: %w", err)
	}
	if n.certs, err = newCertificates(&n.cfg.Node, n.log); err != nil {
		return nil, err
	}
	n.issuers = issuers.New(issuers.Config{Dial: n.net.Dial, Logger: n.log})
	if n.cfg.Node.IsGateway() {
		n.disk = gatewaynode.NewDisk()
	} else if n.disk == nil {
		d, err := openDir(&n.cfg, n.log)
		if err != nil {
			return nil, err
		}
		n.disk, n.ownsDisk = d, true
	}
	if n.tracer, err = n.newTracer(os.Getenv); err != nil {
		if n.ownsDisk {
			n.disk.Close()
		}
		return nil, err
	}
	c := n.cfg.Node
	n.inForce.Store(&n.cfg)
	n.file.Store(&n.cfg.Apps)
	n.addr.Store(&addresses{client: c.Listen, admin: c.AdminListen, cluster: c.ClusterListen, gossip: c.GossipListen})
	e, err := n.bind()
	if _, wait := errors.AsType[*ownnames.Error](err); err != nil && !wait {
		if n.ownsDisk {
			n.disk.Close()
		}
		return nil, err
	}
	n.ears = e
	return n, nil
}

// StartError says that a node could not start, as an error of New does: it has served nobody.
type StartError struct{ error }

func (e *StartError) Unwrap() error { return e.error }

// bind listens on all addresses, or on none. An *ownnames.Error says that it is worth another try.
func (n *Node) bind() (*ears, error) {
	e, addr := &ears{}, *n.addr.Load()
	var errs []error
	var names ownnames.Error
	failed := func(key, addr, how string, err error) {
		err = fmt.Errorf("%s: cannot listen on %s%s: %w%s", key, addr, how, err, listenRemedy(err))
		names.Add(addr, err, n.net.Listen)
		errs = append(errs, err)
	}
	listen := func(key, configured string, addr *string, to *net.Listener) {
		l, err := n.net.Listen(*addr)
		if taken(configured, err) {
			l, err = n.net.Listen(configured)
		}
		if err != nil {
			failed(key, *addr, "", err)
			return
		}
		*to, *addr = l, l.Addr().String()
	}
	c := &n.cfg.Node
	listen("node.listen", c.Listen, &addr.client, &e.client)
	if addr.admin != "" {
		listen("node.admin_listen", c.AdminListen, &addr.admin, &e.admin)
	}
	listen("node.cluster_listen", c.ClusterListen, &addr.cluster, &e.cluster)
	err := n.bindGossip(e, &addr.gossip)
	if taken(c.GossipListen, err) {
		addr.gossip = c.GossipListen
		err = n.bindGossip(e, &addr.gossip)
	}
	if err != nil {
		failed("node.gossip_listen", addr.gossip, " (TCP and UDP)", err)
	}
	if err := n.bindCentrifugo(e); err != nil {
		errs = append(errs, err)
	}
	n.addr.Store(&addr)
	if len(errs) == 0 {
		return e, nil
	}
	e.close()
	if names.Len() == len(errs) {
		return nil, &names
	}
	return nil, errors.Join(errs...)
}

// taken says whether err means that another process has the port that this node found when it listened before, and that the
// configured address allows another one. A node listens again after it waited for a name, and at each later boot.
func taken(configured string, err error) bool {
	_, port, _ := net.SplitHostPort(configured)
	return port == "0" && errors.Is(err, neterr.AddrInUse)
}

// bindGossip binds one port for both TCP and UDP. With port 0 the first choice may be taken on the other protocol,
// so it tries a few.
func (n *Node) bindGossip(e *ears, addr *string) error {
	if n.cfg.Node.IsGateway() {
		return nil
	}
	host, port, err := net.SplitHostPort(*addr)
	if err != nil {
		return err
	}
	tries := 1
	if port == "0" {
		tries = 16
	}
	for range tries {
		e.gossip, err = n.net.Listen(net.JoinHostPort(host, port))
		if err != nil {
			break
		}
		_, p, _ := net.SplitHostPort(e.gossip.Addr().String())
		bound := net.JoinHostPort(host, p)
		e.packet, err = n.net.ListenPacket(bound)
		if err == nil {
			*addr = bound
			return nil
		}
		e.gossip.Close()
	}
	return err
}

// Run serves until ctx ends (then it stops gracefully and returns nil, unless something broke meanwhile), Kill is called, or
// the node cannot go on; a *StartError says that it could not begin.
func (n *Node) Run(ctx context.Context) error {
	defer close(n.done)
	defer n.issuers.Close()
	defer func() {
		if n.ownsDisk {
			n.disk.Close()
		}
	}()
	n.warnOpen()
	n.warnReadable()
	life, end := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() { n.certs.run(life) })
	if n.tracer != nil {
		following.Go(func() { n.tracer.Run(life) })
	}
	defer following.Wait()
	defer end()
	for {
		b, err := n.begin(ctx)
		if names, wait := errors.AsType[*ownnames.Error](err); wait {
			if again, err := n.await(ctx, names); !again {
				return err
			}
			continue
		}
		if err != nil {
			if ctx.Err() != nil && errors.Is(err, context.Canceled) {
				return nil // told to stop before it had started
			}
			if err = n.repairs.try(n.disk, err); err == nil {
				continue
			}
			if n.boot.Load() == nil {
				err = &StartError{err}
			}
			return err
		}
		n.boot.Store(b)
		nudge(b.reload)
		n.once.Do(func() { close(n.started) })
		again, err := n.watch(ctx, b)
		if !again {
			return err
		}
	}
}

// begin starts a boot, or leaves nothing running.
func (n *Node) begin(ctx context.Context) (*boot, error) {
	e, err := n.takeEars()
	if err != nil {
		return nil, err
	}
	b, err := n.start(ctx, e)
	if err != nil {
		e.close()
	}
	return b, err
}

// watch waits for the end of one boot and stops it. again says that another boot shall follow.
func (n *Node) watch(ctx context.Context, b *boot) (again bool, err error) {
	select {
	case <-ctx.Done():
		n.log.Info("stopping", "node", n.disk.NodeID())
		return false, n.broke(b.stop(true))
	case <-n.drain:
		n.log.Info("draining", "node", n.disk.NodeID())
		b.awaitUsageCopies(ctx)
		return false, n.broke(b.stop(true))
	case <-n.kill:
		b.stop(false)
		return false, errKilled
	case err := <-b.fatal:
		b.stop(false)
		err = n.repairs.try(n.disk, err)
		return err == nil, n.broke(err)
	case <-b.dead:
		b.stop(false)
		n.log.Warn("this node was declared dead by the cluster; starting again under a new boot id", "node", n.disk.NodeID(), "boot", b.id)
		return true, nil
	}
}

// broke says of an error, if there is one, that it ended the node.
func (n *Node) broke(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("node %s failed: %w", n.disk.NodeID(), err)
}

// takeEars hands over what New bound, or binds the same addresses again for a later boot.
func (n *Node) takeEars() (*ears, error) {
	n.mu.Lock()
	e := n.ears
	n.ears = nil
	n.mu.Unlock()
	if e != nil {
		return e, nil
	}
	return n.bind()
}

// Drain makes the node hand over what it has, send its clients elsewhere and stop, as the end of Run's context does. It
// returns nil when Run has returned, or the error of ctx, which ends the waiting and not the stop.
func (n *Node) Drain(ctx context.Context) error {
	n.beginDrain()
	select {
	case <-n.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (n *Node) beginDrain() { n.drained.Do(func() { close(n.drain) }) }

// Kill ends the node at once, telling nobody: what kill -9 does to a process. It returns when Run has returned.
func (n *Node) Kill() {
	n.killed.Do(func() { close(n.kill) })
	<-n.done
}

// Started is closed when the node listens for the first time; it need not be ready yet.
func (n *Node) Started() <-chan struct{} { return n.started }

// ID is the node id, kept in the data directory.
func (n *Node) ID() string { return n.disk.NodeID() }

// ClientAddr is where clients connect. It is final once New has returned, unless its name does not resolve yet.
func (n *Node) ClientAddr() string { return n.addr.Load().client }

// AdminAddr is where the admin API listens, "" when there is none.
func (n *Node) AdminAddr() string { return n.addr.Load().admin }

// GossipAddr is what other nodes may name in their join list.
func (n *Node) GossipAddr() string { return n.addr.Load().gossip }

// ClusterAddr is where Raft and links listen.
func (n *Node) ClusterAddr() string { return n.addr.Load().cluster }

// Ready is nil when the node serves: it holds a lease, knows a leader and has opened the partitions it owns.
func (n *Node) Ready() error {
	b := n.boot.Load()
	if names := n.waits.Load(); names != nil {
		return names
	}
	if b == nil {
		return errors.New("not started")
	}
	return b.ready()
}

// Status is what the node knows about the cluster now, the zero Status before it has started.
func (n *Node) Status() cluster.Status {
	b := n.boot.Load()
	if b == nil {
		return cluster.Status{}
	}
	return b.status()
}

// hostNet is the machine's network.
type hostNet struct{}

func (hostNet) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (hostNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

func (hostNet) ListenPacket(addr string) (net.PacketConn, error) {
	return net.ListenPacket("udp", addr)
}
