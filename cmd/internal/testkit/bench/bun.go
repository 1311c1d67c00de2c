package main

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"innkeeper/cmd/internal/testkit/process"
)

//go:embed bun.mjs
var bunServer []byte

// startBun runs bun.mjs.
func startBun(ctx context.Context, bin, dir string) (*broker, error) {
	ports, err := process.FreePorts(1)
	if err == nil {
		dir, err = os.MkdirTemp(dir, "innkeeper-bench-")
	}
	if err != nil {
		return nil, err
	}
	b, script := &broker{nodes: 1}, filepath.Join(dir, "bun.mjs")
	b.stop = func() {
		for _, p := range b.servers {
			p.Stop()
		}
		os.RemoveAll(dir)
	}
	b.connect = func(ctx context.Context, _ int, onMessage func([]byte)) (speaker, error) {
		return connectCentrifugo(ctx, fmt.Sprintf("127.0.0.1:%d", ports[0]), onMessage)
	}
	var p *process.Process
	if err = os.WriteFile(script, bunServer, 0o600); err == nil {
		p, err = process.Start(filepath.Join(dir, "log"), bin, script, strconv.Itoa(ports[0]))
	}
	if err == nil {
		b.servers = append(b.servers, p)
		err = await(ctx, b, func() bool { return healthy(ctx, ports[0]) })
	}
	if err != nil {
		b.stop()
		return nil, err
	}
	return b, nil
}
