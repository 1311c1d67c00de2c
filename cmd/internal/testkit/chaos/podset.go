package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/chaos/statefulset"
	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/process"
)

// podSet is a StatefulSet of nodes. What happens when is decided by package statefulset; this creates and deletes pods, each in a
// goroutine of its own that stands for the kubelet.
type podSet struct {
	bin     string
	dir     string // a directory for each pod, and the volumes
	config  func(replicas int) string
	net     *podNet
	volumes bool // persistent; else a pod begins with an empty directory
	running sync.WaitGroup

	mu      sync.Mutex
	rng     *rand.Rand
	spec    statefulset.Set
	pods    []*pod
	created int
	stopped bool
	changed chan struct{} // closed and renewed with each change of a pod
	doubted time.Time     // when a pod last failed a probe that counts as ready
	outages []checker.Outage
	broken  []string // what is no promise to users and still must not be
}

// pod is one life of a pod: what replaces it is another one.
type pod struct {
	statefulset.Pod // guarded by the set
	*proc
	number  int // of all that were created
	ns, ip  string
	config  string
	late    time.Duration // until its name can be resolved
	deleted chan struct{} // closed when it has to end in order
	lost    chan struct{} // closed when its machine is gone
}

const (
	probeEvery = time.Second
	healthMax  = 5 * time.Second  // timeoutSeconds of the liveness probe
	readyzMax  = time.Second      // and of the readiness probe
	gracePod   = 30 * time.Second // terminationGracePeriodSeconds
	nameLate   = 1500 * time.Millisecond
)

// change changes the specification.
func (s *podSet) change(how func(*statefulset.Set)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	how(&s.spec)
	s.sync()
}

// sync does what the controller would do now, and wakes those who wait. The caller holds the lock.
func (s *podSet) sync() {
	for !s.stopped {
		actions := s.spec.Next(s.view())
		if len(actions) == 0 {
			break
		}
		for _, a := range actions {
			if a.Delete {
				i := slices.IndexFunc(s.pods, func(p *pod) bool { return p.Ordinal == a.Ordinal })
				s.delete(s.pods[i])
			} else {
				s.create(a)
			}
		}
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// view is the pods as the controller sees them. The caller holds the lock.
func (s *podSet) view() (pods []statefulset.Pod) {
	for _, p := range s.pods {
		pods = append(pods, p.Pod)
	}
	return pods
}

// create starts the life of a pod. The caller holds the lock.
func (s *podSet) create(a statefulset.Action) {
	s.created++
	name := fmt.Sprintf("innkeeper-%d", a.Ordinal)
	p := &pod{
		Pod: statefulset.Pod{Ordinal: a.Ordinal, Revision: a.Revision}, number: s.created, ns: fmt.Sprint("pod-", s.created), ip: s.net.address(),
		late: time.Duration(s.rng.Int64N(int64(nameLate))), deleted: make(chan struct{}), lost: make(chan struct{}),
	}
	p.config = s.config(s.spec.Replicas)
	life := fmt.Sprintf("%s.%d", name, s.created)
	n := &process.Node{
		Name: life, Dir: filepath.Join(s.dir, life), Client: p.ip + ":8080", Admin: p.ip + ":8180", Cluster: p.ip + ":7900", Gossip: p.ip + ":7910",
	}
	data := filepath.Join(n.Dir, "data")
	if s.volumes {
		data = filepath.Join(s.dir, "volume-"+name)
	}
	// All that is started here becomes the next program: the process is the node.
	n.In = append(inNamespace(p.ns), "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec env -i "$@"`, s.net.resolv(),
		"POD_NAME="+name, "POD_IP="+p.ip, "DATA_DIR="+data,
		// What Kubernetes sets for the Service innkeeper-ws.
		"INNKEEPER_WS_SERVICE_HOST=10.232.0.9", "INNKEEPER_WS_SERVICE_PORT=8080", "INNKEEPER_WS_PORT=tcp://10.232.0.9:8080", "INNKEEPER_WS_PORT_8080_TCP_ADDR=10.232.0.9",
	)
	p.proc = &proc{Node: n, index: a.Ordinal}
	s.pods = append(s.pods, p)
	s.running.Go(func() {
		if err := s.live(p); err != nil {
			s.wrong("%s: %v", life, err)
			select { // it is not tried again: the machine cannot run pods
			case <-p.deleted:
			case <-p.lost:
			}
		}
		s.forget(p)
	})
}

// delete has a pod end in order. The caller holds the lock.
func (s *podSet) delete(p *pod) {
	if !p.Terminating {
		p.Terminating = true
		close(p.deleted)
	}
}

// live is the life of a pod: its network, its process, probes, restarts, and its end.
func (s *podSet) live(p *pod) error {
	if err := errors.Join(
		s.net.plug(p.ns, p.ip), os.MkdirAll(p.Dir, 0o755), os.WriteFile(filepath.Join(p.Dir, "config.yaml"), []byte(p.config), 0o600),
	); err != nil {
		return err
	}
	if err := p.Start(s.bin); err != nil {
		return err
	}
	defer process.Kill(p.Node)
	living, end := context.WithCancel(context.Background())
	defer end()
	known, named := false, time.After(p.late)
	ticks := time.NewTicker(probeEvery)
	defer ticks.Stop()
	ready, alive, ends := statefulset.Probe{}, statefulset.Probe{OK: true}, 0
	started, asked, health := false, false, make(chan bool, 1)
	for {
		select {
		case <-named:
			known = true
		case <-ticks.C:
			if !asked {
				asked = true
				s.running.Go(func() { health <- p.answers(living, "/healthz", healthMax) })
			}
			if answered := p.answers(living, "/readyz", readyzMax); ready.Report(answered) && !answered {
				s.mu.Lock()
				s.doubted = time.Now()
				s.mu.Unlock()
			}
		case ok := <-health:
			asked, started = false, started || ok
			if started && !alive.Report(ok) { // until then the startup probe is patient
				s.wrong("%s: the liveness probe failed", p.Name)
				s.end(p)
			}
		case <-p.Gone():
			if isClosed(p.lost) {
				return nil
			}
			s.dead(p)
			s.wrong("%s ended and is restarted: %v", p.Name, p.Process().Alive())
			ready, alive, started = statefulset.Probe{}, statefulset.Probe{OK: true}, false
			if err := s.tell(p, known, false); err != nil {
				return err
			}
			ends++
			select {
			case <-time.After(statefulset.RestartDelay(ends)):
			case <-p.deleted:
				return nil
			case <-p.lost:
				return nil
			}
			if err := p.Start(s.bin); err != nil {
				return err
			}
		case <-p.deleted:
			err := s.tell(p, known, false)
			s.end(p)
			return err
		case <-p.lost:
			return nil
		}
		if err := s.tell(p, known, ready.OK); err != nil {
			return err
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// answers asks the node as the kubelet does.
func (p *pod) answers(ctx context.Context, path string, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err := operator.Call(ctx, "GET", p.Admin, path, nil)
	return err == nil
}

// end stops the process: SIGTERM, and SIGKILL after the grace period.
func (s *podSet) end(p *pod) {
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.Gone():
	case <-p.lost:
	case <-time.After(gracePod):
		s.wrong("%s has not ended %v after SIGTERM", p.Name, gracePod)
		s.dead(p)
	}
	process.Kill(p.Node)
}

// dead notes that clients of a pod could not be told that it is gone.
func (s *podSet) dead(p *pod) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outages = append(s.outages, checker.Outage{Node: p.Name, Harm: checker.Dead, From: time.Now()})
}

// wrong notes what must not be.
func (s *podSet) wrong(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped {
		s.broken = append(s.broken, fmt.Sprintf(format, args...))
	}
}

// tell publishes what became of a pod.
func (s *podSet) tell(p *pod, known, ready bool) error {
	var names []string
	if known {
		names = append(names, fmt.Sprintf("innkeeper-%d.%s", p.Ordinal, podPeers), podPeers)
	}
	if ready {
		names = append(names, podService)
	}
	if err := s.net.publish(p.Name, p.ip, names...); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.Ready != ready {
		p.Ready = ready
		s.sync()
	}
	return nil
}

// forget removes a pod that has ended.
func (s *podSet) forget(p *pod) {
	err := errors.Join(s.net.publish(p.Name, p.ip), s.net.unplug(p.ns))
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && !s.stopped {
		s.broken = append(s.broken, err.Error())
	}
	s.pods = slices.DeleteFunc(s.pods, func(other *pod) bool { return other == p })
	s.sync()
}

// swap gives the next pods the addresses of those that there are, each that of another one.
func (s *podSet) swap() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ips []string
	for i := range s.pods {
		ips = append(ips, s.pods[(i+1)%len(s.pods)].ip)
	}
	s.net.again(ips)
}

// lose takes the machines of pods away at once. Their volumes stay.
func (s *podSet) lose(which func(*pod) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pods {
		if !which(p) {
			continue
		}
		if !isClosed(p.lost) {
			close(p.lost)
		}
		s.outages = append(s.outages, checker.Outage{Node: p.Name, Harm: checker.Dead, From: time.Now()})
		p.Signal(syscall.SIGKILL)
		p.Terminating = true
	}
}

func all(*pod) bool { return true }

// stop ends everything at once, and waits for it.
func (s *podSet) stop() {
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	s.lose(all)
	s.running.Wait()
}

// settled waits until all pods are as they should be, and returns since when. Kubernetes believes in a pod for as long as it takes
// to fail three probes, and a node without a majority has a lease for some seconds: so no probe may fail for a while after.
func (s *podSet) settled(ctx context.Context) (since time.Time, err error) {
	for {
		s.mu.Lock()
		done, doubted, changed := s.spec.IsSettled(s.view()), s.doubted, s.changed
		s.mu.Unlock()
		var calm <-chan time.Time
		switch {
		case !done:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case doubted.After(since):
			since = doubted
		case time.Since(since) >= podCalm:
			return since, nil
		}
		if done {
			calm = time.After(time.Until(since.Add(podCalm)))
		}
		select {
		case <-changed:
		case <-calm:
		case <-ctx.Done():
			return since, ctx.Err()
		}
	}
}

// next is where a client connects that was at last: to any ready pod, and to another one if there is one. Pods up to a number do not
// count.
func (s *podSet) next(last *proc, after int) *proc {
	nobody := &proc{Node: &process.Node{Name: "no pod", Client: podHub + ":9"}}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	ips, err := net.DefaultResolver.LookupHost(ctx, podService+".")
	if err != nil {
		return nobody
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []*proc
	for _, p := range s.pods {
		if p.number > after && !p.Terminating && slices.Contains(ips, p.ip) && (p.proc != last || len(ips) == 1) {
			found = append(found, p.proc)
		}
	}
	if len(found) == 0 {
		return nobody
	}
	return found[rand.IntN(len(found))]
}

// procs are the pods that there are, by ordinal.
func (s *podSet) procs() (list []*proc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pods {
		list = append(list, p.proc)
	}
	slices.SortFunc(list, func(a, b *proc) int { return cmp.Compare(a.index, b.index) })
	return list
}

// evict asks for the end of a pod until the PodDisruptionBudget lets it, as a drain of its machine does.
func (s *podSet) evict(ctx context.Context, p *proc) error {
	for {
		s.mu.Lock()
		changed := s.changed
		i := slices.IndexFunc(s.pods, func(other *pod) bool { return other.proc == p })
		done := i < 0 || s.spec.MayEvict(s.view(), p.index, 1)
		if done && i >= 0 {
			s.delete(s.pods[i])
		}
		s.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// draw returns a number below n.
func (s *podSet) draw(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.IntN(n)
}

func (s *podSet) replicas() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.spec.Replicas
}

// newest is the number of the last pod.
func (s *podSet) newest() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.created
}

// failures is how much was wrong so far.
func (s *podSet) failures() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.broken)
}

// unready says what pods are there and why some are not ready.
func (s *podSet) unready() string {
	s.mu.Lock()
	pods := slices.Clone(s.pods)
	view := s.view()
	s.mu.Unlock()
	var b strings.Builder
	for i, p := range pods {
		switch v := view[i]; {
		case v.Terminating:
			fmt.Fprintf(&b, "%s terminates. ", p.Name)
		case v.Ready:
			fmt.Fprintf(&b, "%s is ready. ", p.Name)
		default:
			_, err := operator.Call(context.Background(), "GET", p.Admin, "/readyz", nil)
			fmt.Fprintf(&b, "%s is not ready: %v. ", p.Name, err)
		}
	}
	return b.String()
}
