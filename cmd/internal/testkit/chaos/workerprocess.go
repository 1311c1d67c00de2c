package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"innkeeper/cmd/internal/testkit/process"
)

// The worker groups of `chaos workers`.
const (
	clocks    = "clocks"
	documents = "documents"
	sleepers  = "jobs"
)

// workerProcess is a copy of innkeeper work.
type workerProcess struct {
	*process.Process
	index int
	group string
}

func (w *workerProcess) output() string {
	text, _ := os.ReadFile(w.Log)
	return string(text)
}

// quoted returns the first submatch of a pattern in a file of the repository, which is the working directory of scripts/chaos.
func quoted(file, pattern string) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("%w; run scripts/chaos, which starts in the repository", err)
	}
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		return "", fmt.Errorf("nothing in %s matches %s", file, pattern)
	}
	return string(match[1]), nil
}

func readmeClock(bin string) (string, error) {
	script, err := quoted("README.md", `sh -c '(while .*)'`)
	return strings.ReplaceAll(script, "bin/innkeeper", strconv.Quote(bin)), err
}

// startWorker starts a worker that knows one address, and waits until it has joined. A command replaces that of the group.
func (r *workerRun) startWorker(ctx context.Context, group string, command ...string) error {
	index, address := len(r.workers), r.proxy
	if address == "" {
		address = r.ps.procs[index%len(r.ps.procs)].Client
	}
	rest := map[string][]string{
		clocks:    {"--prefix", "clock:", "--", "sh", "-c", r.clock},
		documents: {"--prefix", "doc:", "--final-run", "--", "node", "docs/examples/document/document.mjs", r.store()},
		sleepers:  {"--prefix", "job:", "--", "sh", "-c", `trap 'exit 0' TERM; setsid sleep 1000 & echo "job $INNKEEPER_FENCING_TOKEN $!"; wait`},
	}[group]
	if len(command) > 0 {
		rest = append([]string{"--"}, command...)
	}
	line := append([]string{r.ps.bin, "work", "--url", address, "--key", demoKey, "--group", group}, rest...)
	p, err := process.Start(filepath.Join(r.dir, fmt.Sprintf("worker%d.log", index)), line...)
	if err != nil {
		return err
	}
	w := &workerProcess{p, index, group}
	r.workers = append(r.workers, w)
	if !poll(ctx, readyMax, func() bool { return strings.Contains(w.output(), "connected") || w.Alive() != nil }) {
		return fmt.Errorf("worker %d has not joined: %s", index, w.output())
	}
	return w.Alive()
}

var (
	startLine = regexp.MustCompile(`innkeeper: (\S+): starting with fencing token (\d+)\n`)
	jobLine   = regexp.MustCompile(`\[(job:\w+)\] job (\d+) (\d+)\n`)
)

// holder returns the worker that has most recently started a process for a channel, or nil.
func (r *workerRun) holder(channel string) (holder *workerProcess) {
	var highest uint64
	for _, w := range r.workers {
		for _, m := range startLine.FindAllStringSubmatch(w.output(), -1) {
			if token, _ := strconv.ParseUint(m[2], 10, 64); m[1] == channel && token > highest {
				holder, highest = w, token
			}
		}
	}
	return holder
}

// starts counts the processes started for channels that stay occupied, and the leases lost by any worker.
func (r *workerRun) starts() (n int) {
	for _, w := range r.workers {
		if w.group == documents {
			n += strings.Count(w.output(), "joining again")
		} else {
			n += len(startLine.FindAllString(w.output(), -1))
		}
	}
	return n
}

// job is a process of the group sleepers.
type job struct {
	worker  *workerProcess
	channel string
	token   uint64
	pid     int // of a descendant in a session of its own
}

// jobs returns all that have been started so far.
func (r *workerRun) jobs() (jobs []job) {
	for _, w := range r.workers {
		for _, m := range jobLine.FindAllStringSubmatch(w.output(), -1) {
			token, _ := strconv.ParseUint(m[2], 10, 64)
			pid, _ := strconv.Atoi(m[3])
			jobs = append(jobs, job{w, m[1], token, pid})
		}
	}
	return jobs
}

// ended is also true for a zombie, which a suspended worker cannot reap.
func (j job) ended() bool {
	stat, _ := os.ReadFile(fmt.Sprint("/proc/", j.pid, "/stat"))
	return syscall.Kill(j.pid, 0) != nil || strings.Contains(string(stat), ") Z ")
}

// startNginx runs nginx with the manual's configuration, without TLS.
func (r *workerRun) startNginx(ctx context.Context) (*process.Process, error) {
	block, err := quoted("docs/deploy/proxies.md", "(?s)```nginx\n(.*?)```")
	if err != nil {
		return nil, err
	}
	ports, err := process.FreePorts(1)
	if err != nil {
		return nil, err
	}
	r.proxy = fmt.Sprint("127.0.0.1:", ports[0])
	var servers string
	for _, p := range r.ps.procs {
		servers += "server " + p.Client + "${1}\n"
	}
	block = regexp.MustCompile(`server 10\.0\.0\.1:8080(.*)\n`).ReplaceAllString(block, servers)
	block = regexp.MustCompile(`(server 10\.0\.0\.|ssl_certificate).*\n`).ReplaceAllString(block, "")
	block = strings.Replace(block, "listen 443 ssl", "listen "+r.proxy, 1)
	text := "daemon off; master_process off; pid nginx.pid; error_log stderr; events { worker_connections 4096; }\nhttp {\naccess_log off;\n"
	for _, module := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		text += module + "_temp_path nginx-temp;\n"
	}
	if err := os.WriteFile(filepath.Join(r.dir, "nginx.conf"), []byte(text+block+"}\n"), 0o600); err != nil {
		return nil, err
	}
	nginx, err := process.Start(filepath.Join(r.dir, "nginx.log"), "nginx", "-e", "stderr", "-p", r.dir, "-c", "nginx.conf")
	if err != nil {
		return nil, fmt.Errorf("%w; install nginx, or pass -only direct", err)
	}
	if !poll(ctx, readyMax, func() bool {
		conn, err := net.Dial("tcp", r.proxy)
		return err == nil && conn.Close() == nil || nginx.Alive() != nil
	}) {
		nginx.Stop()
		return nil, errors.New("nginx does not listen")
	}
	return nginx, nginx.Alive()
}
