package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	wanDevice = "innk-wan"
	wanTable  = "100"
	// wanQueue is how many packets may be in flight between regions. Further packets are dropped, as by a congested router.
	wanQueue = 16384
	wanMTU   = 1500
)

// wan routes all packets between the nodes' namespaces through a TUN device, and delays those that cross regions. Unlike netem, it needs
// no kernel module. It runs in the hub's namespace, and traffic between the hub and a node bypasses it.
type wan struct {
	tun     *os.File
	delay   time.Duration // in each direction
	running sync.WaitGroup

	mu     sync.Mutex
	routes routes
}

// routes decides what happens to a packet. Nodes are identified by their index.
type routes struct {
	nodes   map[netip.Addr]int
	regions []int // by node
	cut     map[[2]int]bool
}

type route int

const (
	routeDrop route = iota
	routeLocal
	routeRemote
)

func newRoutes(regions []int) routes {
	r := routes{nodes: map[netip.Addr]int{}, regions: regions, cut: map[[2]int]bool{}}
	for i := range regions {
		r.nodes[netip.MustParseAddr(nodeIP(i))] = i
	}
	return r
}

// of returns the route of an IP packet. Only IPv4 packets between nodes are forwarded.
func (r routes) of(packet []byte) route {
	if len(packet) < 20 || packet[0]>>4 != 4 {
		return routeDrop
	}
	from, fromNode := r.nodes[netip.AddrFrom4([4]byte(packet[12:16]))]
	to, toNode := r.nodes[netip.AddrFrom4([4]byte(packet[16:20]))]
	switch {
	case !fromNode || !toNode || r.cut[[2]int{from, to}] || r.cut[[2]int{to, from}]:
		return routeDrop
	case r.regions[from] == r.regions[to]:
		return routeLocal
	}
	return routeRemote
}

// newWAN starts the router for the namespaces that underHub made. regions has the region of each node.
func newWAN(regions []int, roundTrip time.Duration) (*wan, error) {
	tun, err := openTUN(wanDevice)
	if err != nil {
		return nil, fmt.Errorf("cannot create a TUN device: %w", err)
	}
	setup := []string{
		fmt.Sprintf("link set %s mtu %d txqueuelen %d up", wanDevice, wanMTU, wanQueue),
		"route add default dev " + wanDevice + " table " + wanTable,
	}
	devices := []string{"all", wanDevice}
	for i := range regions {
		setup = append(setup, "rule add iif "+portName(i)+" lookup "+wanTable)
		devices = append(devices, portName(i))
	}
	err = ipAll(setup...)
	for _, device := range devices { // reverse path filtering would drop the packets that return from the device
		err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/conf/"+device+"/rp_filter", []byte("0"), 0o644))
	}
	if err != nil {
		return nil, errors.Join(err, tun.Close())
	}
	w := &wan{tun: tun, delay: roundTrip / 2, routes: newRoutes(regions)}
	inFlight := make(chan delayedPacket, wanQueue)
	w.running.Go(func() { w.receive(inFlight) })
	w.running.Go(func() { w.deliver(inFlight) })
	return w, nil
}

// openTUN creates a TUN device, which exists until the file is closed.
func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

type delayedPacket struct {
	data []byte
	due  time.Time
}

func (w *wan) route(packet []byte) route {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.routes.of(packet)
}

func (w *wan) receive(inFlight chan<- delayedPacket) {
	defer close(inFlight)
	buffer := make([]byte, wanMTU)
	for {
		n, err := w.tun.Read(buffer)
		if err != nil {
			return
		}
		switch w.route(buffer[:n]) {
		case routeLocal:
			w.tun.Write(buffer[:n]) // a failure is a lost packet
		case routeRemote:
			select {
			case inFlight <- delayedPacket{append([]byte(nil), buffer[:n]...), time.Now().Add(w.delay)}:
			default:
			}
		}
	}
}

// deliver forwards delayed packets. They all have the same delay, so the queue is ordered by due time.
func (w *wan) deliver(inFlight <-chan delayedPacket) {
	for p := range inFlight {
		time.Sleep(time.Until(p.due))
		if w.route(p.data) != routeDrop { // a cut also loses the packets in flight
			w.tun.Write(p.data)
		}
	}
}

// cut silently drops all packets between two groups of nodes, in both directions, until repair is called.
func (w *wan) cut(these, those []*proc) (repair func()) {
	set := func(cut bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, a := range these {
			for _, b := range those {
				w.routes.cut[[2]int{a.index, b.index}] = cut
			}
		}
	}
	set(true)
	return func() { set(false) }
}

func (w *wan) close() {
	w.tun.Close()
	w.running.Wait()
}
