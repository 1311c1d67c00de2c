package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/crew"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/work"
)

const (
	workerChannels = 12
	// movesWithin is how soon the channels of a failed worker must run elsewhere.
	movesWithin = 10 * time.Second
)

// startCrew adds the G13 workload to a campaign, on the channels that start with "c:2".
func (c *campaign) startCrew(ctx context.Context) *crew.Crew {
	var addrs []string
	for _, p := range c.ps.procs {
		addrs = append(addrs, p.Client)
	}
	return crew.Start(ctx, crew.Config{
		HTTP: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}, Key: demoKey, Prefix: "c:2", Nodes: func() []string { return addrs },
		Seed: c.seed, Workers: 3, Capacity: c.channels, Every: 2 * time.Second, FaultEvery: 20 * time.Second,
	})
}

// workerRun runs real copies of innkeeper work. It kills every node, and then kills one worker and suspends another.
type workerRun struct {
	*stage
	dir     string
	workers []*process.Process
}

// job is a process that a worker has started.
type job struct {
	worker  int
	channel string
	token   uint64
	pid     int
}

// workersMain runs `chaos workers` and returns the exit code.
func workersMain(bin string, args []string) int {
	if len(args) > 0 {
		fmt.Fprintln(os.Stderr, "chaos: workers takes no arguments")
		return 2
	}
	return judged("workers", "violations of G13", "violations", false, func(ctx context.Context, dir string) ([]string, error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
		defer cancel()
		s, err := newStage(ctx, bin, dir, 0, time.Minute) // the subscriber's own failovers must vacate nothing
		if err != nil {
			return nil, err
		}
		defer s.close()
		return (&workerRun{stage: s, dir: dir}).run(ctx)
	})
}

func (r *workerRun) run(ctx context.Context) (broken []string, err error) {
	for i, p := range r.ps.procs { // each knows only one node
		w, err := process.Start(r.log(i), r.ps.bin, "work", "--url", p.Client, "--key", demoKey, "--group", "jobs", "--prefix", "job:", "--drain-timeout", "0s",
			"--", "sh", "-c", `sleep 1000 & echo "job $INNKEEPER_FENCING_TOKEN $!"; wait`)
		if err != nil {
			return nil, err
		}
		defer w.Stop()
		r.workers = append(r.workers, w)
	}
	var group struct{ Workers int }
	if !poll(ctx, readyMax, func() bool {
		guest.Call(ctx, "GET", r.ps.procs[0].Client, work.Path+"/jobs", &group)
		return group.Workers == len(r.workers)
	}) {
		return nil, fmt.Errorf("only %d workers have joined", group.Workers)
	}
	defer r.subscribe(ctx)()
	if !poll(ctx, readyMax, func() bool { return len(r.jobs()) == workerChannels }) {
		return nil, fmt.Errorf("%d of %d jobs have started", len(r.jobs()), workerChannels)
	}

	leader, followers, err := r.ps.leader()
	if err != nil {
		return nil, err
	}
	for _, p := range append([]*proc{leader}, followers...) {
		r.ps.kill9(p)
		pass(ctx, work.DefaultLease+time.Second)
		if err := r.ps.start(p); err != nil {
			return nil, err
		}
		if err := r.ps.ready(ctx, p); err != nil {
			return nil, err
		}
		if jobs := r.jobs(); len(jobs) != workerChannels || slices.ContainsFunc(jobs, job.ended) {
			return []string{fmt.Sprintf("killing %s has restarted processes: %+v", p.Name, jobs)}, nil
		}
	}
	fmt.Println("every node was killed, and no process was restarted")

	broken = r.fail(ctx, 0, syscall.SIGKILL)
	defer r.workers[1].Signal(syscall.SIGCONT)
	return append(broken, r.fail(ctx, 1, syscall.SIGSTOP)...), ctx.Err()
}

// fail sends a signal to a worker, and checks that its channels move, with higher tokens and after their processes have ended.
func (r *workerRun) fail(ctx context.Context, worker int, signal syscall.Signal) (broken []string) {
	waiting := slices.DeleteFunc(r.jobs(), func(j job) bool { return j.worker != worker || j.ended() })
	count, began := len(waiting), time.Now()
	r.workers[worker].Signal(signal)
	poll(ctx, movesWithin, func() bool {
		jobs := r.jobs()
		waiting = slices.DeleteFunc(waiting, func(old job) bool {
			moved := slices.ContainsFunc(jobs, func(j job) bool { return j.channel == old.channel && j.token > old.token })
			if moved && !old.ended() {
				broken = append(broken, fmt.Sprintf("%s has two processes after its worker was %v", old.channel, signal))
			}
			return moved
		})
		return len(waiting) == 0
	})
	if len(waiting) > 0 || count == 0 {
		return append(broken, fmt.Sprintf("%d of %d channels have not moved within %v after their worker was %v", len(waiting), count, movesWithin, signal))
	}
	fmt.Printf("a worker was %v, and its %d channels moved in %.1f s\n", signal, count, time.Since(began).Seconds())
	return broken
}

// subscribe occupies the channels through whichever node is up.
func (r *workerRun) subscribe(ctx context.Context) (leave func()) {
	c := client.New(client.Options{
		Endpoint: client.Endpoint{Key: demoKey, Format: wire.JSON}, On: client.Ignore{},
		Next:  func() string { return r.ps.procs[rand.IntN(len(r.ps.procs))].Client },
		Retry: func(bool) time.Duration { return 100 * time.Millisecond },
	})
	for i := range workerChannels {
		c.Attach(fmt.Sprint("job:", i), 0)
	}
	c.Connect()
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.Run(ctx)
	}()
	return func() { cancel(); <-done }
}

func (r *workerRun) log(worker int) string {
	return filepath.Join(r.dir, fmt.Sprint("worker", worker, ".log"))
}

var jobLine = regexp.MustCompile(`\[(job:\d+)\] job (\d+) (\d+)\n`)

// jobs returns all processes that have been started so far.
func (r *workerRun) jobs() (jobs []job) {
	for i := range r.workers {
		text, _ := os.ReadFile(r.log(i))
		for _, m := range jobLine.FindAllStringSubmatch(string(text), -1) {
			token, _ := strconv.ParseUint(m[2], 10, 64)
			pid, _ := strconv.Atoi(m[3])
			jobs = append(jobs, job{i, m[1], token, pid})
		}
	}
	return jobs
}

// ended is also true for a zombie, which a suspended worker cannot reap.
func (j job) ended() bool {
	stat, _ := os.ReadFile(fmt.Sprint("/proc/", j.pid, "/stat"))
	return syscall.Kill(j.pid, 0) != nil || strings.Contains(string(stat), ") Z ")
}
