package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/testkit/chaos/statefulset"
	"innkeeper/cmd/internal/testkit/process"
)

// podRound is one cluster of pods with its clients. Those that attach and detach, the consumers that pull and their judge are a
// campaign's; those that publish have an app of their own.
type podRound struct {
	podPlan
	campaign *campaign
	pods     *podSet
	crowd    talkers
	leave    func() // ends the crowd
	silence  func() // ends its publishing
	heard    int    // messages
	steps    []podResult
}

// podResult is how a step went.
type podResult struct {
	step       podStep
	from       time.Time
	ready      time.Duration // until all pods were as they should be
	pause      time.Duration // the longest in which a client heard nothing of a channel that is published to all the time
	violations int
}

const (
	podStepMax  = 2 * time.Minute
	podPauseMax = 15 * time.Second // of a step that leaves nodes alive; a lost machine has a lease that must run out
	podChannels = 60               // that are attached to and detached from
	podTalks    = 6                // channels that are published to
	podTalkers  = 12               // clients that publish and listen; each channel has four
	podRate     = 120              // messages per second together
	podCalm     = 5 * time.Second  // without a failed probe, before the next step
	talkKey     = "talk.root:chaos"
)

// podConfig is the configuration of docs/operate/operations.md for Kubernetes, with apps for the clients. What of it depends on the number
// of pods comes from podMembers.
const podConfig = `node:
  data_dir: ${DATA_DIR}
  listen: 0.0.0.0:8080
  admin_listen: 0.0.0.0:8180
  cluster_listen: 0.0.0.0:7900
  gossip_listen: 0.0.0.0:7910
  cluster_advertise: ${POD_NAME}.innkeeper:7900
  gossip_advertise: ${POD_IP}:7910
%scluster: {secrets: [q7Vd2LxR9mKc4TfZ8hWb3NsY6gJp5EuA]}
apps:
- id: demo
  keys: [{key: %q, capability: {"[*]*": ["*"]}}]
  rules: [{id: state, source: channel.state, target: {url: %q, format: innkeeper}}]
- id: talk
  keys: [{key: %q}]
state_events: {vacated_delay: %s, loss_grace: 0s, restart_grace: %s}
`

// podMembers is the settings that tell a pod of the others. A cluster that one pod founds names itself alone.
func podMembers(replicas int) string {
	var join []string
	for i := range replicas {
		join = append(join, fmt.Sprintf("innkeeper-%d.innkeeper:7910", i))
	}
	expect := ""
	if replicas > 1 {
		expect = fmt.Sprintf("  bootstrap_expect: %d\n", replicas)
	}
	return fmt.Sprintf("  join: [%s]\n%s", strings.Join(join, ", "), expect)
}

// run performs the steps and judges. An error is what kept it from that.
func (r *podRound) run(ctx context.Context, bin, dir string, net *podNet) error {
	c := &campaign{plan: plan{bin: bin, dir: dir, seed: r.seed, channels: podChannels, network: true}, witness: &witness{}, pulse: &pulse{}}
	r.campaign = c
	r.pods = &podSet{
		bin: bin, dir: dir, net: net, volumes: r.volumes, rng: rand.New(rand.NewPCG(r.seed, 1)), changed: make(chan struct{}),
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	recv, err := newReceiver(podHub + ":0")
	if err != nil {
		return err
	}
	defer recv.close()
	c.recv = recv
	r.pods.config = func(replicas int) string {
		if r.first > 1 {
			replicas = r.first // one file for all times
		}
		members := podMembers(replicas)
		if !r.parallel {
			members += "  ordered_start: true\n"
		}
		return fmt.Sprintf(podConfig, members, demoKey, recv.url, talkKey, vacateDelay, campaignGrace)
	}
	r.pods.spec.Parallel = r.parallel
	defer r.pods.stop()
	stop, calm := make(chan struct{}), make(chan struct{})
	clients, leave := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer func() { leave(); close(stop); running.Wait() }()
	running.Go(func() { c.pulse.run(stop) })
	c.began = time.Now()
	if err := r.perform(ctx, podStart); err != nil {
		return err
	}
	for _, a := range r.agents() {
		running.Go(func() { a.run(clients, calm) })
	}
	for i := range pullers {
		p := &puller{procs: []*proc{{Node: &process.Node{Client: podService + ":8080"}}}, rng: rand.New(rand.NewPCG(r.seed, uint64(1000+i)))}
		c.pullers = append(c.pullers, p)
		running.Go(func() {
			if err := p.run(clients, calm); err != nil {
				r.pods.wrong("a consumer that pulls gave up: %v", err)
			}
		})
	}
	if err := r.gather(ctx, 0); err != nil {
		return err
	}
	defer func() { r.silence(); r.leave() }()
	for _, s := range r.podPlan.steps {
		if err := r.perform(ctx, s); err != nil {
			return err
		}
	}
	c.calm = time.Now()
	close(calm)
	r.disperse(ctx)
	c.ps = &processes{bin: bin, procs: r.pods.procs()}
	c.striker = &striker{outages: r.pods.outages}
	if err := c.settle(ctx); err != nil {
		return err
	}
	if err := c.judge(); err != nil {
		return err
	}
	r.attribute()
	return r.panics()
}

// agents are the clients that attach and detach, spread over all pods that are ready when they connect.
func (r *podRound) agents() []*agent {
	c := r.campaign
	for i := range podChannels {
		c.names = append(c.names, fmt.Sprintf("c:%d", i))
	}
	c.ps = &processes{procs: r.pods.procs()}
	all := c.agents(rand.New(rand.NewPCG(r.seed, 2)))
	for _, a := range all {
		a.Options.Next = func() string { a.at = r.pods.next(a.at, 0); return a.at.Client }
	}
	return all
}

// gather has clients connect to pods after a number, listen and begin to publish.
func (r *podRound) gather(ctx context.Context, after int) (err error) {
	r.crowd = nil
	names := talkNames(podTalks)
	for i := range podTalkers {
		hears := []int{i % podTalks, (i + 1) % podTalks}
		t := newTalker(i, nil, names, duty{hears: hears, says: hears, strict: true, interval: time.Second * podTalkers / podRate})
		t.Options.Key = talkKey
		t.Options.Next = func() string { t.at = r.pods.next(t.at, after); return t.at.Client }
		r.crowd = append(r.crowd, t)
	}
	r.silence = func() {}
	if r.leave, err = r.crowd.listenWithin(ctx, podStepMax); err != nil {
		r.leave = func() {}
		return err
	}
	r.silence = r.crowd.talk(ctx)
	return nil
}

// disperse ends the clients that publish, when everybody had time to hear everything, and notes what was wrong.
func (r *podRound) disperse(ctx context.Context) {
	r.silence()
	r.crowd.hush(ctx)
	broken := r.crowd.broken()
	for _, f := range broken {
		r.campaign.broken = append(r.campaign.broken, "G7: "+f)
	}
	r.steps[len(r.steps)-1].violations += len(broken) - r.crowd.faults() // those were counted when they came
	r.leave()
	for _, t := range r.crowd {
		r.heard += t.ear.heard
	}
	r.crowd = nil
}

// perform makes one change and waits until the StatefulSet is as it should be.
func (r *podRound) perform(ctx context.Context, step podStep) error {
	limited, cancel := context.WithTimeout(ctx, podStepMax)
	defer cancel()
	total := step.isTotal(r.pods.replicas())
	if total {
		r.disperse(ctx) // what is acknowledged is lost with the last node that knew it
	}
	res := podResult{step: step, from: time.Now()}
	before := r.pods.failures() + r.crowd.faults()
	var coming sync.WaitGroup
	var late error
	if total {
		last := r.pods.newest()
		coming.Go(func() {
			late = r.gather(ctx, last)
			res.pause = time.Since(res.from)
		})
	}
	since, err := r.act(limited, step)
	res.ready = since.Sub(res.from)
	if err != nil {
		res.ready = time.Since(res.from)
		err = fmt.Errorf("%s: %w; %s", step, err, r.pods.unready())
	}
	coming.Wait()
	err = errors.Join(err, late)
	for _, t := range r.crowd {
		res.pause = max(res.pause, t.longestSince(res.from))
	}
	if res.pause > podPauseMax && !total {
		r.pods.wrong("%s: clients heard nothing for %s", step, short(res.pause))
	}
	res.violations = r.pods.failures() + r.crowd.faults() - before
	r.steps = append(r.steps, res)
	fmt.Printf("      %-18s ready after %5.1f s, longest pause %s\n", step, res.ready.Seconds(), pauseOf(res.pause))
	return err
}

// act does the step and waits until all pods are as they should be.
func (r *podRound) act(ctx context.Context, step podStep) (since time.Time, err error) {
	s := r.pods
	if n, ok := step.replicas(); ok {
		s.change(func(spec *statefulset.Set) { spec.Replicas = n })
		return s.settled(ctx)
	}
	switch step {
	case podStart:
		s.change(func(spec *statefulset.Set) { spec.Replicas = r.first })
	case podUpdate:
		s.change(func(spec *statefulset.Set) { spec.Previous = spec.Revision; spec.Revision++ })
	case podCanary:
		s.change(func(spec *statefulset.Set) {
			spec.Previous, spec.Partition = spec.Revision, spec.Replicas-1
			spec.Revision++
		})
		if since, err := s.settled(ctx); err != nil {
			return since, err
		}
		s.change(func(spec *statefulset.Set) { spec.Partition = 0 })
	case podDrain:
		for _, p := range s.procs() {
			if err := s.evict(ctx, p); err != nil {
				return since, err
			}
		}
	case podLose:
		victim := s.draw(s.replicas())
		s.lose(func(p *pod) bool { return p.Ordinal == victim })
	case podReplace:
		s.lose(all)
	case podSwap:
		s.swap()
		s.lose(all)
	}
	return s.settled(ctx)
}

// attribute counts violations at the step in which the event was decided that shows them.
func (r *podRound) attribute() {
	for _, v := range r.campaign.found {
		i := len(r.steps) - 1
		for _, e := range r.campaign.log {
			if e.Seq == v.Seq {
				i = max(0, slices.IndexFunc(r.steps, func(s podResult) bool { return s.from.UnixMilli() > e.TimeMs })-1)
			}
		}
		r.steps[i].violations++
	}
}

// panics looks for them in the logs of all pods that ever were.
func (r *podRound) panics() error {
	logs, err := filepath.Glob(filepath.Join(r.campaign.dir, "innkeeper-*", "log"))
	for _, name := range logs {
		text, failed := os.ReadFile(name)
		err = errors.Join(err, failed)
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, "panic:") || strings.HasPrefix(line, "fatal error:") {
				r.pods.wrong("%s says %s", name, strings.TrimSpace(line))
			}
		}
	}
	return err
}

// faults is how much was wrong up to now, but for what is missing.
func (ts talkers) faults() (n int) {
	for _, t := range ts {
		n += len(t.faults())
	}
	return n
}

// longestSince is the longest time, over or not, that a channel was silent and that ended after an instant.
func (t *talker) longestSince(from time.Time) (longest time.Duration) {
	t.Lock()
	defer t.Unlock()
	for _, l := range t.pauses {
		if l.until.After(from) {
			longest = max(longest, l.long)
		}
	}
	for _, last := range t.lastAt {
		if d := time.Since(last); d > pauseLeast {
			longest = max(longest, d)
		}
	}
	return longest
}

// pauseOf writes a pause; short ones are not noted.
func pauseOf(d time.Duration) string {
	if d == 0 {
		return "under " + short(pauseLeast)
	}
	return short(d)
}
