package apps

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/component"
)

// diskFile implements applied.Disk.
type diskFile struct {
	path   string
	logger *slog.Logger
}

// diskOf returns nil for a node without a data directory.
func diskOf(env *component.Env) applied.Disk {
	node := &env.Config.Node
	if node.DataDir == "" || node.IsGateway() {
		return nil
	}
	return diskFile{filepath.Join(node.DataDir, "apps-digest"), env.Logger}
}

// RunApplied runs Applied until ctx ends. It begins once no release that ignores the record on the disk can use the data directory.
func (c *Catalog) RunApplied(ctx context.Context) {
	if c.cfg.View.Log.Levels().WaitOldestRecorded(ctx) == nil {
		c.Applied.Run(ctx)
	}
}

func (d diskFile) Load() []byte {
	record, _ := os.ReadFile(d.path) // a new node has none
	return record
}

func (d diskFile) Store(record []byte) {
	if bytes.Equal(record, d.Load()) {
		return
	}
	err := os.WriteFile(d.path, record, 0o600)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the directory is missing if the log is in memory
		d.logger.Warn("cannot record the digest of the configuration file in the data directory", "err", err)
	}
}
