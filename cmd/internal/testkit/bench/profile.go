package main

import (
	"context"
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
