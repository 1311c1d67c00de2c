package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	wanDevice = "innk-wan"
	wanTable  = "100"
	// wanQueue is how many packets may be in flight. Further packets are dropped, as by a congested router.
	wanQueue = 16384
	wanMTU   = 1500
	// wanNice is the priority of the router's thread. A busy machine must slow down the nodes, but not the network between them.
	wanNice = -10
)

// wan routes the packets between regions through a TUN device and delays them. Unlike netem, it needs no kernel module. It runs in the
// hub's namespace. Traffic within a region, and between the hub and a node, bypasses it.
type wan struct {
	tun     int
	delay   time.Duration // in each direction
	cuts    atomic.Pointer[linkSet]
	closed  atomic.Bool
	running sync.WaitGroup
}

// linkSet has pairs of source and destination addresses.
type linkSet map[[2]netip.Addr]bool

// linksBetween returns the links between two groups of nodes, in both directions.
func linksBetween(these, those []*proc) linkSet {
	links := linkSet{}
	for _, p := range these {
		for _, q := range those {
			a, b := netip.MustParseAddr(nodeIP(p.index)), netip.MustParseAddr(nodeIP(q.index))
			links[[2]netip.Addr{a, b}], links[[2]netip.Addr{b, a}] = true, true
		}
	}
	return links
}

// lets reports whether a packet is an IPv4 packet that uses none of the links.
func (s linkSet) lets(packet []byte) bool {
	if len(packet) < 20 || packet[0]>>4 != 4 {
		return false
	}
	return !s[[2]netip.Addr{netip.AddrFrom4([4]byte(packet[12:16])), netip.AddrFrom4([4]byte(packet[16:20]))}]
}

// newWAN starts the router for the namespaces that underHub made. regions has the region of each node.
func newWAN(regions []int, roundTrip time.Duration) (*wan, error) {
	tun, err := openTUN(wanDevice)
	if err != nil {
		return nil, fmt.Errorf("cannot create a TUN device: %w", err)
	}
	if err := divertToWAN(regions); err != nil {
		return nil, errors.Join(err, unix.Close(tun))
	}
	// The router must not wait for the Go scheduler while the kernel has preempted the threads of the clients.
	runtime.GOMAXPROCS(max(16, runtime.GOMAXPROCS(0)))
	w := &wan{tun: tun, delay: roundTrip / 2}
	w.repair()
	w.running.Go(w.forward)
	return w, nil
}

// openTUN creates a TUN device, which exists until the descriptor is closed.
func openTUN(name string) (fd int, err error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return 0, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err != nil {
		return 0, fmt.Errorf("/dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return 0, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// divertToWAN sends the packets between regions to the device. Those that come back from it follow the main routing table.
func divertToWAN(regions []int) error {
	setup := []string{
		fmt.Sprintf("link set %s mtu %d txqueuelen %d up", wanDevice, wanMTU, wanQueue),
		"route add default dev " + wanDevice + " table " + wanTable,
	}
	devices := []string{"all", wanDevice}
	for i := range regions {
		devices = append(devices, portName(i))
		for j := range regions {
			if regions[i] != regions[j] {
				setup = append(setup, "rule add iif "+portName(i)+" to "+nodeIP(j)+" lookup "+wanTable)
			}
		}
	}
	err := ipAll(setup...)
	for _, device := range devices { // reverse path filtering would drop the packets that come back
		err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/conf/"+device+"/rp_filter", []byte("0"), 0o644))
	}
	return err
}

type delayedPacket struct {
	data []byte
	due  time.Time
}

// forward is the router's event loop. It has a thread of its own, which ends with it.
func (w *wan) forward() {
	runtime.LockOSThread()
	unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), wanNice) // it also works without, if the machine is not busy
	var queue []delayedPacket                                   // ordered by due time, because all packets have the same delay
	buffer := make([]byte, wanMTU)
	for !w.closed.Load() {
		for ; len(queue) > 0 && time.Until(queue[0].due) <= 0; queue = queue[1:] {
			if w.cuts.Load().lets(queue[0].data) {
				unix.Write(w.tun, queue[0].data) // a failure is a lost packet
			}
		}
		if n, err := unix.Read(w.tun, buffer); err == nil {
			if len(queue) < wanQueue {
				queue = append(queue, delayedPacket{slices.Clone(buffer[:n]), time.Now().Add(w.delay)})
			}
			continue
		}
		wait := 100 * time.Millisecond
		if len(queue) > 0 {
			wait = max(0, time.Until(queue[0].due))
		}
		unix.Ppoll([]unix.PollFd{{Fd: int32(w.tun), Events: unix.POLLIN}}, new(unix.NsecToTimespec(int64(wait))), nil)
	}
}

// cut silently drops all packets between two groups of nodes in different regions, including those in flight. It replaces an earlier cut.
func (w *wan) cut(these, those []*proc) { w.cuts.Store(new(linksBetween(these, those))) }

// repair ends the cut.
func (w *wan) repair() { w.cut(nil, nil) }

func (w *wan) close() {
	w.closed.Store(true)
	w.running.Wait()
	unix.Close(w.tun)
}
