package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/overload"
	"innkeeper/cmd/internal/testkit/process"
)

// privateNetwork is set in a process that has a network namespace of its own.
const privateNetwork = "CHAOS_PRIVATE_NETWORK"

// overloadApps is the part of a configuration file that declares the apps of package overload.
const overloadApps = `apps:
- {id: ` + overload.LoudApp + `, keys: [{key: "` + overload.LoudKey + `", capability: {"[*]*": ["*"]}}]}
- {id: ` + overload.QuietApp + `, keys: [{key: "` + overload.QuietKey + `", capability: {"[*]*": ["*"]}}]}
`

// overloadScenario is one test of G12 on a new cluster of three core nodes.
type overloadScenario struct {
	name    string
	mbit    int  // what each limited node can receive from other nodes; 0 for no limit
	gateway bool // a gateway node is added, and only it is limited
	kill    bool // node 2 is killed at the end of the load
	load    overload.Load
	limits  overload.Limits
}

func overloadScenarios() []overloadScenario {
	const mbit = 1_000_000 / 8
	flood := func(rate int) overload.Load {
		return overload.Load{Through: []int{0, 1, 2}, Publishers: 120, Size: 30_000, Rate: rate * mbit}
	}
	shortDelay := overload.Limits{P99: time.Second}
	return []overloadScenario{
		{name: "benchmark", mbit: 100, load: flood(500), limits: overload.Limits{P99: 250 * time.Millisecond, Throughput: 70 * mbit}},
		{name: "burst-40", mbit: 40, load: flood(500), limits: shortDelay},
		{name: "burst-40-kill", mbit: 40, kill: true, load: flood(500), limits: shortDelay},
		{name: "burst-100-kill", mbit: 100, kill: true, load: flood(500), limits: shortDelay},
		{name: "burst-500-kill", mbit: 500, kill: true, load: flood(2500), limits: shortDelay},
		{
			name: "slow-subscriber", mbit: 40, gateway: true, limits: overload.Limits{P99: time.Second, Throughput: 72 * mbit},
			load: overload.Load{Through: []int{0}, Publishers: 1, Size: 30_000, Rate: 80 * mbit, Subscribers: []int{3}},
		},
		{name: "read-storm", load: overload.Load{Through: []int{0, 1, 2}, Readers: 2000}, limits: overload.Limits{P99: 3 * time.Second}},
	}
}

// overloadMain runs `chaos overload` and returns the exit code.
func overloadMain(bin string, args []string) int {
	flags := flag.NewFlagSet("overload", flag.ExitOnError)
	only := flags.String("only", "", "run only the scenarios whose names match this `regexp`")
	lasts := flags.Duration("for", 20*time.Second, "how long each load lasts")
	keep := flags.Bool("keep", false, "keep the directory with configurations and logs")
	flags.Parse(args)
	selected, err := regexp.Compile(*only)
	if err != nil || flags.NArg() > 0 || *lasts <= 0 {
		fmt.Fprintf(os.Stderr, "chaos: overload takes flags only, -only must be a regular expression, and -for must be positive; got %q\n", args)
		return 2
	}
	if os.Getenv(privateNetwork) == "" {
		return rerunInPrivateNetwork()
	}
	return judged("overload", "violations of G12", "violations of G12", *keep, func(ctx context.Context, dir string) (found []string, err error) {
		ran := false
		for _, sc := range overloadScenarios() {
			if !selected.MatchString(sc.name) {
				continue
			}
			ran, sc.load.For = true, *lasts
			report, err := sc.play(ctx, bin, filepath.Join(dir, "n-"+sc.name))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", sc.name, err)
			}
			fmt.Printf("%s: %v\n", sc.name, report)
			for _, v := range report.Check(sc.limits) {
				found = append(found, sc.name+": "+v.What)
			}
		}
		if !ran {
			return nil, fmt.Errorf("no scenario matches %q", *only)
		}
		return found, nil
	})
}

// rerunInPrivateNetwork runs this command again in a new network namespace, which ends with its last process.
func rerunInPrivateNetwork() int {
	self, err := os.Executable()
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Env = os.Stdout, os.Stderr, append(os.Environ(), privateNetwork+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGTERM}
	if err = cmp.Or(err, cmd.Start()); err != nil {
		fmt.Fprintln(os.Stderr, "chaos: overload needs a network namespace; run it as root:", err)
		return 1
	}
	if cmd.Wait() != nil {
		return 1
	}
	return 0
}

// limitClusterPorts limits what each node receives on its cluster port. Loopback must be that of a private network namespace.
func limitClusterPorts(nodes []*process.Node, mbit int) (undo func(), err error) {
	external := func(i net.Interface) bool { return i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }
	if interfaces, err := net.Interfaces(); err != nil || slices.ContainsFunc(interfaces, external) {
		return nil, errors.Join(errors.New("refusing to limit the bandwidth outside a private network namespace"), err)
	}
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Cluster)
	}
	return limitPorts("lo", mbit, addrs...)
}

// limitPorts limits what a network device sends to the port of each address.
func limitPorts(device string, mbit int, addrs ...string) (undo func(), err error) {
	undo = func() { command("tc", "qdisc", "del", "dev", device, "root") }
	lines := []string{"qdisc add dev " + device + " root handle 1: htb"}
	for i, addr := range addrs {
		_, port, _ := net.SplitHostPort(addr)
		lines = append(lines,
			fmt.Sprintf("class add dev %s parent 1: classid 1:%d htb rate %dmbit burst 128k cburst 128k quantum 65536", device, i+1, mbit),
			fmt.Sprintf("filter add dev %s parent 1: protocol ip u32 match ip dport %s 0xffff flowid 1:%d", device, port, i+1))
	}
	for _, line := range lines {
		if err := command("tc", strings.Fields(line)...); err != nil {
			undo()
			return nil, err
		}
	}
	return undo, nil
}

// start runs the scenario's nodes until they serve. The caller kills them, even after an error.
func (sc overloadScenario) start(ctx context.Context, bin, dir string) (nodes []*process.Node, err error) {
	if err := ipAll("link set lo up"); err != nil {
		return nil, err
	}
	core, err := process.Local(dir, 3, loopback)
	if err != nil {
		return nil, err
	}
	if err := process.Configure(core, overloadApps); err != nil {
		return nil, err
	}
	ps := &processes{bin: bin}
	for i, n := range core {
		ps.procs = append(ps.procs, &proc{Node: n, index: i})
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := ps.startAll(ctx); err != nil || !sc.gateway {
		return core, err
	}
	gateways, err := process.LocalGateways(dir, core, 1)
	if err == nil {
		err = gateways[0].Start(bin)
	}
	if err != nil {
		return core, err
	}
	return append(core, gateways...), gateways[0].AwaitReady(ctx)
}

func (sc overloadScenario) play(ctx context.Context, bin, dir string) (*overload.Report, error) {
	nodes, err := sc.start(ctx, bin, dir)
	defer process.Kill(nodes...)
	if err != nil {
		return nil, err
	}
	limited := nodes
	if sc.gateway {
		limited = nodes[3:]
	}
	if sc.mbit > 0 {
		undo, err := limitClusterPorts(limited, sc.mbit)
		if err != nil {
			return nil, err
		}
		defer undo()
	}
	cfg := overload.Config{HTTP: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: sc.load.Readers}}, Load: sc.load}
	defer cfg.HTTP.CloseIdleConnections()
	for _, n := range nodes {
		cfg.Nodes = append(cfg.Nodes, overload.Node{Client: n.Client, Admin: n.Admin})
	}
	if sc.kill {
		cfg.Crash = func() { process.Kill(nodes[1]) }
	}
	return overload.Run(ctx, cfg)
}
