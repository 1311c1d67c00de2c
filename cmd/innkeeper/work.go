package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"innkeeper/cmd/internal/subprocess"
	"innkeeper/cmd/internal/worker"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/errcode"
	"innkeeper/transport/work"
)

// assignmentTokenEnv is the variable in which innkeeper work passes a token. Client commands use it when they are given no key.
const assignmentTokenEnv = config.EnvPrefix + "TOKEN"

const (
	// maxLineBytes is the length at which a line of a process's output is split.
	maxLineBytes = 64 << 10
	// outputLinger is how long a process's output is read after its group has ended. A process that left the group may keep it open.
	outputLinger = time.Second
	// warnEvery limits the reports of failed requests.
	warnEvery = 10 * time.Second
)

type workCmd struct {
	clientFlags
	Group        string        `required:"" filled:"" placeholder:"ID" help:"The worker group to join."`
	Prefix       *string       `placeholder:"TEXT" help:"The group serves the channels whose names start with this text. With this flag, the group is created if it does not exist."`
	Capacity     int           `default:"100" placeholder:"N" help:"Maximum number of processes. Default: ${default}."`
	Lease        time.Duration `default:"8s" placeholder:"DURATION" help:"How long the channels stay with this worker after its last request. Default: ${default}."`
	StopTimeout  time.Duration `default:"5s" placeholder:"DURATION" help:"Time between SIGTERM and SIGKILL for a process. Default: ${default}."`
	DrainTimeout time.Duration `default:"20s" placeholder:"DURATION" help:"How long running processes may continue after this command receives SIGTERM. Default: ${default}."`
	Command      []string      `arg:"" passthrough:"partial" help:"The command and its arguments, after --. It runs without a shell."`
}

func (workCmd) Help() string {
	return `Start several copies for failover and more capacity. Each occupied channel is assigned to one of them. The key needs the operation "work" on the prefix. --url accepts several addresses, separated by commas.

Each process receives INNKEEPER_CHANNEL, INNKEEPER_FENCING_TOKEN, INNKEEPER_SINCE_MS, INNKEEPER_URL, and INNKEEPER_TOKEN, a passive token for its channel. It receives SIGTERM when the channel is vacated. If it fails, it is restarted with a backoff. If it exits with status 0, it is not started again until the channel is next occupied.

On SIGTERM, the worker takes no new channels and waits for --drain-timeout. On SIGINT or a second signal, it stops its processes immediately.

Examples:
  innkeeper work --group feeds --prefix feed: --capacity 50 -- ./feed.sh
  innkeeper work --group clock --prefix clock: -- sh -c 'while sleep 1; do innkeeper publish "$INNKEEPER_CHANNEL" tick; done'`
}

func (c *workCmd) check() error {
	if c.Command[0] == "--" {
		c.Command = c.Command[1:]
	}
	switch {
	case len(c.Command) == 0:
		return errors.New("the command is missing; give it after --, as in: innkeeper work --group feeds --prefix feed: -- ./feed.sh")
	case c.Capacity < 1 || c.Capacity > work.MaxCapacity:
		return fmt.Errorf("--capacity is %d; it must be from 1 to %d", c.Capacity, work.MaxCapacity)
	case c.Lease < work.MinLease || c.Lease > work.MaxLease:
		return fmt.Errorf("--lease is %v; it must be from %v to %v", c.Lease, work.MinLease, work.MaxLease)
	case c.StopTimeout < 0 || c.DrainTimeout < 0:
		return errors.New("--stop-timeout and --drain-timeout must not be negative")
	}
	if _, err := exec.LookPath(c.Command[0]); err != nil {
		return fmt.Errorf("cannot run %q: %w\ngive an executable in $PATH or a path such as ./feed.sh; for a shell command, use: -- sh -c '...'", c.Command[0], errors.Unwrap(err))
	}
	return nil
}

// Run works until a signal.
func (c workCmd) Run(w world) error {
	if err := c.check(); err != nil {
		return &exitError{exitUsage, err}
	}
	cfg := worker.Config{Group: c.Group, ID: newWorkerID(), Prefix: c.Prefix, Capacity: c.Capacity, Lease: c.Lease}
	for _, address := range slices.Backward(strings.Split(c.URL, ",")) {
		c.URL = strings.TrimSpace(address)
		base, key, err := c.open(w)
		if err != nil {
			return err
		}
		cfg.HTTP, cfg.Key, cfg.URLs = base.http, key, slices.Insert(cfg.URLs, 0, base.String())
	}
	if !isKey(cfg.Key) {
		return &exitError{exitUsage, errors.New("a worker needs an API key, not a token; pass one in $INNKEEPER_KEY, --key-file or --key")}
	}
	w.serveOutput(config.Log{}) // a slow reader must not delay the renewal of the lease
	supervisor, err := subprocess.Start()
	if err != nil {
		return err
	}
	defer supervisor.Close()
	r := &workRun{cmd: c, world: w, supervisor: supervisor, id: cfg.ID}
	ctx, stop := context.WithCancel(context.Background())
	drain := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { r.awaitSignals(ctx, drain, stop) })
	cfg.Do, cfg.Drain, cfg.Renewed, cfg.Failed = r.runProcess, drain, r.renewed, r.failed
	err = worker.Run(ctx, cfg)
	stop()
	wg.Wait()
	if said, ok := errors.AsType[*errcode.Error](err); ok {
		if said.StatusCode == http.StatusNotFound && c.Prefix == nil {
			said.Message += " with --prefix"
		}
		return explainKey(said.StatusCode, errors.New(said.Message), cfg.Key)
	}
	return err
}

// newWorkerID returns an ID that tells operators where the worker runs, and that no other process has.
func newWorkerID() string {
	host, _ := os.Hostname()
	host = strings.Trim(regexp.MustCompile(`[^A-Za-z0-9.-]+`).ReplaceAllString(host[:min(len(host), 64)], "-"), ".-")
	return strings.TrimPrefix(host+"-"+strings.ToLower(rand.Text()[:8]), "-")
}

// workRun is a run of innkeeper work.
type workRun struct {
	cmd        workCmd
	world      world
	supervisor *subprocess.Supervisor
	id         string

	connected bool
	warned    time.Time
}

func (r *workRun) log(format string, args ...any) {
	fmt.Fprintf(r.world.stderr, "innkeeper: "+format+"\n", args...)
}

func (r *workRun) awaitSignals(ctx context.Context, drain chan<- struct{}, stop func()) {
	defer stop()
	select {
	case signal := <-r.world.signals:
		if signal != syscall.SIGTERM {
			return
		}
	case <-ctx.Done():
		return
	}
	r.log("draining: running processes may continue for %v; send another signal to stop them now", r.cmd.DrainTimeout)
	close(drain)
	select {
	case <-r.world.signals:
	case <-time.After(r.cmd.DrainTimeout):
	case <-ctx.Done():
	}
}

func (r *workRun) renewed(until time.Time) {
	r.supervisor.KillAt(until)
	if !r.connected {
		r.log("connected to worker group %s as %s", r.cmd.Group, r.id)
	}
	r.connected = true
}

func (r *workRun) failed(err error) {
	said, refused := errors.AsType[*errcode.Error](err)
	switch {
	case errors.Is(err, worker.ErrLeaseLost):
		r.log("%v; stopping all processes and joining again", err)
	case time.Since(r.warned) < warnEvery:
		return
	case refused:
		r.log("%s", said.Message)
	default:
		r.log("retrying after a failed request: %v", withRemedy(err))
	}
	r.connected, r.warned = false, time.Now()
}

// environment is that of a process: the worker's own without its credentials, and the assignment.
func (r *workRun) environment(job worker.Job) []string {
	env := slices.DeleteFunc(slices.Clone(r.world.environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains([]string{config.KeyEnv, config.TokenEnv, config.ContextEnv}, strings.TrimSuffix(name, config.FileSuffix))
	})
	if r.cmd.CAFile != "" {
		env = append(env, config.CAEnv+"="+r.cmd.CAFile)
	}
	return append(env, config.URLEnv+"="+job.URL, assignmentTokenEnv+"="+job.Token, config.EnvPrefix+"CHANNEL="+job.Channel,
		fmt.Sprint(config.EnvPrefix, "FENCING_TOKEN=", job.FencingToken), fmt.Sprint(config.EnvPrefix, "SINCE_MS=", job.SinceMs))
}

func (r *workRun) runProcess(ctx context.Context, job worker.Job) error {
	name := printable(job.Channel)
	r.log("%s: starting with fencing token %d", name, job.FencingToken)
	cmd := exec.Command(r.cmd.Command[0], r.cmd.Command[1:]...)
	cmd.Env = r.environment(job)
	err := withLabel(r.world.stdout, name, func(stdout *os.File) error {
		return withLabel(r.world.stderr, name, func(stderr *os.File) error {
			cmd.Stdout, cmd.Stderr = stdout, stderr
			return r.supervisor.Run(ctx, cmd, r.cmd.StopTimeout)
		})
	})
	switch {
	case ctx.Err() != nil:
		r.log("%s: stopped, because %v", name, context.Cause(ctx))
	case err != nil:
		r.log("%s: failed with %v; it is restarted after a backoff", name, err)
	default:
		r.log("%s: finished; it is not restarted until the channel is next occupied", name)
	}
	return err
}

// withLabel calls run with a pipe, and copies each line from it to out behind a label.
func withLabel(out io.Writer, label string, run func(pipe *os.File) error) error {
	from, to, err := os.Pipe()
	if err != nil {
		return err
	}
	defer from.Close()
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		for lines := bufio.NewReaderSize(from, maxLineBytes); ; {
			line, _, err := lines.ReadLine()
			if err != nil {
				return
			}
			fmt.Fprintf(out, "[%s] %s\n", label, line)
		}
	}()
	err = run(to)
	to.Close()
	from.SetReadDeadline(time.Now().Add(outputLinger))
	<-copied
	return err
}
