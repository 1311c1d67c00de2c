package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"innkeeper/cluster/secure"
)

// rotation changes the secret of a cluster again and again, as docs/deploy/security.md says: a first round lets nodes in with the new
// secret and the old one, a second round only with the new one. In each round one node after the other gets its new configuration. It
// takes that over on SIGHUP, or when it starts, if a fault has ended it.
type rotation struct {
	procs  []*proc
	secret string // that all nodes accept

	changes         int // complete ones
	reloads, starts int // how nodes took over what a round set
	rounds          spread
}

const (
	rotationPause = 2 * time.Second  // between changes
	rotationMax   = 90 * time.Second // from the last fault until the change under way is complete
	secretsBegin  = "\ncluster: {secrets: ["
)

// newRotation gives nodes that were never started their first secret.
func newRotation(procs []*proc) (*rotation, error) {
	r := &rotation{procs: procs, secret: secure.NewSecret()}
	for _, p := range procs {
		if err := p.setSecrets(r.secret); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// setSecrets writes secrets into the node's configuration, in place of those it had.
func (p *proc) setSecrets(secrets ...string) error {
	return p.Edit(func(text string) string {
		text, _, _ = strings.Cut(text, secretsBegin) // the last line
		return strings.TrimSuffix(text, "\n") + secretsBegin + `"` + strings.Join(secrets, `", "`) + "\"]}\n"
	})
}

// start changes the secret until end is called. That waits until the change under way is complete: a cluster that is left between
// rounds is a fault.
func (r *rotation) start(ctx context.Context) (end func() error) {
	ctx, cancel := context.WithCancel(ctx)
	enough, done := make(chan struct{}), make(chan error, 1)
	go func() { done <- r.run(ctx, enough) }()
	return func() error {
		defer cancel()
		close(enough)
		timer := time.AfterFunc(rotationMax, cancel)
		defer timer.Stop()
		return <-done
	}
}

func (r *rotation) run(ctx context.Context, enough <-chan struct{}) error {
	for {
		select {
		case <-enough:
			return nil
		case <-time.After(rotationPause):
		}
		next := secure.NewSecret()
		for i, accepted := range [][]string{{next, r.secret}, {next}} {
			began := time.Now()
			for _, p := range r.procs {
				if err := r.give(ctx, p, accepted); err != nil {
					return fmt.Errorf("change %d of the secret, round %d: %w", r.changes+1, i+1, err)
				}
			}
			r.rounds = append(r.rounds, time.Since(began))
		}
		r.secret = next
		r.changes++
	}
}

// give has one node accept these secrets and returns when it does, or will as soon as it starts.
func (r *rotation) give(ctx context.Context, p *proc, accepted []string) error {
	if err := p.setSecrets(accepted...); err != nil {
		return err
	}
	run := p.Process() // may have read the configuration before
	log := filepath.Join(p.Dir, "log")
	var from int64
	for told := false; ; {
		if !told && p.isAlive(ctx) { // until then SIGHUP would end it
			info, err := os.Stat(log)
			if err != nil {
				return err
			}
			from, told = info.Size(), true
			if err := run.Signal(syscall.SIGHUP); err != nil {
				told = false // it has just ended
			}
		}
		if told {
			switch said, err := readFrom(log, from); {
			case err != nil:
				return err
			case strings.Contains(said, "configuration was not reloaded"):
				return fmt.Errorf("%s did not reload its configuration; its log says why", p.Name)
			case strings.Contains(said, "configuration reloaded"):
				r.reloads++
				return nil
			}
		}
		select {
		case <-run.Exited():
			r.starts++
			return nil
		case <-ctx.Done():
			return fmt.Errorf("%s has not taken it over: %w", p.Name, ctx.Err())
		case <-time.After(20 * time.Millisecond): // another process has no other way to tell
		}
	}
}

// isAlive says whether the node answers at all, ready or not.
func (p *proc) isAlive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := operator.Call(ctx, "GET", p.Admin, "/healthz", nil)
	return err == nil
}

// readFrom reads a file from an offset to its end.
func readFrom(path string, offset int64) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.NewSectionReader(f, offset, 1<<30))
	return string(text), err
}

func (r *rotation) String() string {
	longest := time.Duration(0)
	if len(r.rounds) > 0 {
		longest = slices.Max(r.rounds)
	}
	return fmt.Sprintf("the secret was changed %d times, in two rounds each, the longest of %s; nodes took it over %d times on SIGHUP and %d times by a restart",
		r.changes, short(longest), r.reloads, r.starts)
}
