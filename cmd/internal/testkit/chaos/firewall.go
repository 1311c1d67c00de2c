package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"
)

const (
	firewallChannels = 32
	// majorityMax is how long after the start of a one-way cut the other nodes must serve every channel again.
	majorityMax = 20 * time.Second
	// firewallMax keeps a run within the retention of messages in memory.
	firewallMax = time.Minute
)

// firewall is a wrong rule between one node and the others. It matches connections by their port and by the node that opened them.
type firewall struct {
	leader   bool   // the node is the leader
	outbound bool   // it matches the connections that the node opens, instead of those that it accepts
	action   string // one of firewallActions
	ports    string // as iptables lists them
}

var firewallActions = []string{"drop", "drop-replies", "drop-new", "reject"}

func (f firewall) String() string {
	node, direction := "follower", "inbound"
	if f.leader {
		node = "leader"
	}
	if f.outbound {
		direction = "outbound"
	}
	return node + "-" + direction + "-" + f.action
}

func firewalls(ports string) (all []firewall) {
	for _, leader := range []bool{true, false} {
		for _, outbound := range []bool{false, true} {
			for _, action := range firewallActions {
				all = append(all, firewall{leader, outbound, action, ports})
			}
		}
	}
	return all
}

// rules returns the rules for node i.
func (f firewall) rules(i int) []rule {
	sent, replies := to(i), from(i)
	if f.outbound {
		sent, replies = replies, sent
	}
	match := func(node []string, protocol, side string) []string {
		return slices.Concat(node, []string{"-p", protocol, "-m", "multiport", side, f.ports})
	}
	tcp, udp := match(sent, "tcp", "--dports"), match(sent, "udp", "--dports")
	switch f.action {
	case "drop-replies":
		return []rule{drop(match(replies, "tcp", "--sports")...), drop(match(replies, "udp", "--sports")...)}
	case "drop-new":
		return []rule{drop(append(tcp, "-m", "tcp", "--syn")...)}
	case "reject":
		return []rule{append(tcp, "-j", "REJECT", "--reject-with", "tcp-reset"), append(udp, "-j", "REJECT")}
	}
	return []rule{drop(tcp...), drop(udp...)}
}

// firewallMain runs `chaos firewall` and returns the exit code.
func firewallMain(bin string, args []string) int {
	flags := flag.NewFlagSet("firewall", flag.ExitOnError)
	only := flags.String("only", "", "run only the cuts whose names match this `regexp`, such as leader-inbound-drop$")
	ports := flags.String("ports", "7900,7910", "the ports that are cut: 7900 is the cluster port, and 7910 the gossip port")
	lasts := flags.Duration("lasts", majorityMax, "how long each cut lasts; shorter cuts need not be repaired while they last")
	flags.Parse(args)
	selected, err := regexp.Compile(*only)
	chosen := slices.DeleteFunc(firewalls(*ports), func(f firewall) bool { return err != nil || !selected.MatchString(f.String()) })
	if len(chosen) == 0 || *lasts > firewallMax || flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "chaos: firewall got %q; -lasts must be at most %v, and -only must match one of %v\n", args, firewallMax, firewalls(""))
		return 2
	}
	pl := plan{bin: bin, nodes: 3, seed: 1}
	code, over, err := pl.place(false, append([]string{"firewall"}, args...))
	if err == nil && !over && !pl.network {
		err = errors.New("firewall needs network namespaces; run it as root, with iproute2 and iptables")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 1
	}
	if over {
		return code
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir := pl.dir
	for _, f := range chosen {
		pl.dir = filepath.Join(dir, f.String())
		c := &campaign{plan: pl}
		if err := c.stage(ctx, func(ctx context.Context) error { return f.play(ctx, c, *lasts) }); err != nil {
			code = 1
			fmt.Printf("FAIL  %v\n%v\nkept: %s\n", f, err, pl.dir)
			continue
		}
		fmt.Printf("ok    %v\n", f)
	}
	if code == 0 {
		discard(dir)
	}
	return code
}

// play cuts one node while clients on all nodes publish to channels that are only in memory.
func (f firewall) play(ctx context.Context, c *campaign, lasts time.Duration) error {
	role := borders
	if f.leader {
		role = leads
	}
	victim, others, err := trial{role: role}.cast(c.ps)
	if err != nil {
		return err
	}
	load := continuity{nodes: c.nodes, channels: firewallChannels, rate: 2, perNode: 1}
	talkers := load.talkers(c.ps.procs)
	leave, err := talkers.listen(ctx)
	if err != nil {
		return err
	}
	defer leave()
	silence := talkers.talk(ctx)
	defer silence()
	pass(ctx, settleCopies)

	undo, err := wires{}.apply(f.rules(victim.index)...)
	if err != nil {
		return err
	}
	pass(ctx, lasts)
	var errs []error
	if lasts >= majorityMax {
		errs = append(errs, checkServing(ctx, others))
	}
	errs = append(errs, undo())
	if !poll(ctx, readyMax, func() bool { return !slices.ContainsFunc(c.ps.procs, func(p *proc) bool { return !p.IsReady() }) }) {
		return errors.Join(append(errs, fmt.Errorf("not all nodes are ready %v after the cut", readyMax))...)
	}
	silence()
	talkers.hush(ctx)
	leave()

	errs = append(errs, checkHistories(ctx, others[0], talkers.sayings()), expect(c.recv.log(), talkNames(firewallChannels), nil))
	if broken := talkers.broken(); len(broken) > 0 {
		errs = append(errs, fmt.Errorf("clients saw %d violations, the first: %s", len(broken), broken[0]))
	}
	return errors.Join(errs...)
}

// checkServing requires each node to be ready and to answer for every channel.
func checkServing(ctx context.Context, procs []*proc) error {
	for _, p := range procs {
		if !p.IsReady() {
			return fmt.Errorf("%s is not ready while the cut lasts", p.Name)
		}
		for _, channel := range talkNames(firewallChannels) {
			if _, err := readSayings(ctx, p, channel); err != nil {
				return fmt.Errorf("while the cut lasts: %w", err)
			}
		}
	}
	return nil
}

// checkHistories requires every acknowledged message to be in its channel's history.
func checkHistories(ctx context.Context, p *proc, said map[voice]*sayings) error {
	var lacking []string
	for i, channel := range talkNames(firewallChannels) {
		page, err := readSayings(ctx, p, channel)
		if err != nil {
			return err
		}
		history := newEar("history")
		for _, m := range page {
			if publisher, number, ok := readSaying(m.Data); ok {
				history.hear(voice{publisher, i}, number)
			}
		}
		if len(history.missed([]int{i}, said)) > 0 {
			lacking = append(lacking, channel)
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("%d of %d channels have lost acknowledged messages: %v", len(lacking), firewallChannels, lacking)
	}
	return nil
}

// readSayings reads the history of a channel, oldest first.
func readSayings(ctx context.Context, p *proc, channel string) (page []struct{ Data string }, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if _, err := guest.Call(ctx, "GET", p.Client, "/channels/"+channel+"/messages?limit=1000&direction=forwards", &page); err != nil {
		return nil, fmt.Errorf("%s does not return the history of %s: %w", p.Name, channel, err)
	}
	return page, nil
}
