package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"innkeeper/cmd/internal/testkit/process"
)

// profile writes CPU profiles of the next four seconds of some nodes, if --profiles is set. The returned function waits for them.
func (b *bench) profile(ctx context.Context, name string, nodes []*process.Node) (wait func()) {
	var all sync.WaitGroup
	for i, n := range nodes {
		if b.Profiles == "" {
			break
		}
		all.Go(func() {
			content, err := callNode(ctx, "GET", n.Admin+"/debug/pprof/profile?seconds=4", "")
			if err == nil {
				err = os.WriteFile(filepath.Join(b.Profiles, fmt.Sprintf("%s-%d.pprof", name, i)), []byte(content), 0o600)
			}
			if err != nil {
				b.progress("no profile of %s: %v", name, err)
			}
		})
	}
	return all.Wait
}

// record writes an execution trace or a CPU profile of each node's next seconds to a file whose name begins with prefix. kind is "trace" or "profile".
func (c *cluster) record(ctx context.Context, kind string, seconds int, prefix string) error {
	var all sync.WaitGroup
	errs := make([]error, len(c.nodes))
	for i, n := range c.nodes {
		all.Go(func() {
			content, err := callNode(ctx, "GET", fmt.Sprintf("%s/debug/pprof/%s?seconds=%d", n.Admin, kind, seconds), "")
			if err == nil {
				err = os.WriteFile(fmt.Sprintf("%s-%d.%s", prefix, i, kind), []byte(content), 0o600)
			}
			errs[i] = err
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
