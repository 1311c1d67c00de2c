package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"innkeeper/cmd/internal/testkit/process"
)

// podNet is the network of a cluster of pods: a bridge in the hub's namespace, and two DNS servers. The first knows the records
// and answers this process, as a Service's load balancer knows its endpoints at once. The second is for the pods and caches what
// the first one says, also that a name does not exist, as CoreDNS does.
type podNet struct {
	dir           string
	source, cache *process.Process

	mu      sync.Mutex
	last    int               // number of the last address
	next    []string          // addresses that the next pods get, before new ones
	records map[string]string // lines of the hosts file, by pod
}

const (
	podBridge = "innk-pods"
	podHub    = "10.232.0.1" // no other network here has this range: it exists in the namespaces only
	podDomain = "default.svc.cluster.local"
	dnsCached = 5 // seconds, the default of CoreDNS for Services
	// podService has the addresses of ready pods, podPeers those of all.
	podService, podPeers = "innkeeper-ws." + podDomain, "innkeeper." + podDomain
)

// newPodNet makes bridge and DNS. It changes mounts of this process, which must have a mount namespace of its own, as "ip netns
// exec" gives it: so names of namespaces are seen here only, and all of them vanish with this process, whatever ends it.
func newPodNet(dir string) (*podNet, error) {
	n := &podNet{dir: dir, records: map[string]string{}}
	if err := os.WriteFile(n.hosts(), nil, 0o644); err != nil {
		return nil, err
	}
	resolv := filepath.Join(dir, "resolv.conf.hub")
	if err := errors.Join(
		os.WriteFile(resolv, []byte("nameserver 127.0.0.1\n"), 0o644),
		os.WriteFile(n.resolv(), []byte("nameserver "+podHub+"\nsearch "+podDomain+" svc.cluster.local cluster.local\noptions ndots:5\n"), 0o644),
		syscall.Mount("innk", "/run/netns", "tmpfs", 0, "size=1m"),
		syscall.Mount(resolv, "/etc/resolv.conf", "", syscall.MS_BIND, ""),
	); err != nil {
		return nil, err
	}
	if err := ipAll(
		"link add "+podBridge+" type bridge forward_delay 0", "addr add "+podHub+"/16 dev "+podBridge, "link set "+podBridge+" up",
	); err != nil {
		return nil, err
	}
	var err, err2 error
	n.source, err = n.serve("dns", "--listen-address=127.0.0.1", "--addn-hosts="+n.hosts(), "--local=/#/", fmt.Sprint("--local-ttl=", dnsCached))
	n.cache, err2 = n.serve("dns-cache", "--listen-address="+podHub, "--server=127.0.0.1", fmt.Sprint("--neg-ttl=", dnsCached))
	if err := errors.Join(err, err2); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// serve starts a DNS server.
func (n *podNet) serve(name string, options ...string) (*process.Process, error) {
	file := filepath.Join(n.dir, name)
	return process.Start(file+".log", append([]string{
		"dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-hosts", "--no-resolv", "--bind-interfaces", "--user=root", "--group=root",
		"--pid-file=" + file + ".pid", "--log-facility=-",
	}, options...)...)
}

func (n *podNet) hosts() string  { return filepath.Join(n.dir, "hosts") }
func (n *podNet) resolv() string { return filepath.Join(n.dir, "resolv.conf") }

// close ends what newPodNet started. Bridge and mounts go with their namespaces.
func (n *podNet) close() {
	for _, p := range []*process.Process{n.source, n.cache} {
		if p != nil {
			p.Stop()
		}
	}
}

// address returns one that no pod has.
func (n *podNet) address() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.next) > 0 {
		ip := n.next[0]
		n.next = n.next[1:]
		return ip
	}
	n.last++
	return fmt.Sprintf("10.232.%d.%d", 1+n.last/200, 1+n.last%200)
}

// again has the next pods get addresses that others had.
func (n *podNet) again(ips []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.next = ips
}

// plug makes the namespace of a pod and connects it to the bridge.
func (n *podNet) plug(ns, ip string) error {
	var a, b, c, d int
	fmt.Sscanf(ip, "%d.%d.%d.%d", &a, &b, &c, &d)
	port := fmt.Sprintf("innk-%d-%d", c, d)
	exec.Command("ip", "link", "del", port).Run() // of the pod that had the address; it vanishes some time after its namespace
	return ipAll(
		"netns add "+ns,
		"link add "+port+" type veth peer name eth0 netns "+ns, "link set "+port+" master "+podBridge+" up",
		// The hardware address is made of the other, so that the pod is reached at once where another was.
		fmt.Sprintf("-n %s link set eth0 address 02:00:%02x:%02x:%02x:%02x", ns, a, b, c, d),
		"-n "+ns+" addr add "+ip+"/16 dev eth0", "-n "+ns+" link set lo up", "-n "+ns+" link set eth0 up",
		"-n "+ns+" route add default via "+podHub,
	)
}

// unplug removes the namespace of a pod.
func (n *podNet) unplug(ns string) error { return command("ip", "netns", "del", ns) }

// publish sets the names of an address; none removes it.
func (n *podNet) publish(pod, ip string, names ...string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	line := ip + " " + strings.Join(names, " ") + "\n"
	if len(names) == 0 {
		line = ""
	}
	if n.records[pod] == line {
		return nil
	}
	n.records[pod] = line
	var text strings.Builder
	for _, line := range n.records {
		text.WriteString(line)
	}
	fresh := n.hosts() + ".new"
	if err := errors.Join(os.WriteFile(fresh, []byte(text.String()), 0o644), os.Rename(fresh, n.hosts())); err != nil {
		return err
	}
	return n.source.Signal(syscall.SIGHUP)
}
