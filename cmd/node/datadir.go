package node

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
)

// openDir opens the data directory, if it is one that the configuration can mean. Nothing is written to one that is not: it
// may be where a disk should be mounted.
func openDir(cfg *config.Config, log *slog.Logger) (raftstore.Disk, error) {
	path, err := filepath.Abs(cfg.Node.DataDir)
	if err != nil {
		return nil, err
	}
	if raftstore.IsNew(path) {
		if err := foundsAnother(cfg); err != nil {
			return nil, err
		}
	}
	d, err := raftstore.OpenDir(path)
	if err != nil {
		return nil, err
	}
	if id := d.ClusterID(); id != "" && cfg.Cluster.ID != "" && id != cfg.Cluster.ID {
		return nil, errors.Join(ofAnother(cfg, id), d.Close())
	}
	if err := raftstore.Restrict(path); err != nil {
		log.Warn("other users of this machine may be able to read keys in the data directory; make the node's user the owner of its files, and deny other users access to the directory",
			"data_dir", path, "err", err)
	}
	return d, nil
}

// repairInterval is the least time between two automatic repairs in one process. A disk that damages data faster needs an operator.
const repairInterval = time.Minute

// repairs limits how often a node discards damaged Raft state.
type repairs struct{ last time.Time }

// try returns nil if err was damage to the Raft state and another boot can repair it. The boot that failed must have stopped.
func (r *repairs) try(disk raftstore.Disk, err error) error {
	if !r.last.IsZero() && time.Since(r.last) < repairInterval {
		return err
	}
	if err = raftstore.DiscardDamaged(disk, err); err == nil {
		r.last = time.Now()
	}
	return err
}

// foundsAnother refuses a new directory in which this node alone would found a cluster, where a certain one is expected: a
// new one has an id of its own.
func foundsAnother(cfg *config.Config) error {
	if cfg.Cluster.ID == "" || cfg.Node.BootstrapExpect != 1 {
		return nil
	}
	return fmt.Errorf("cluster.id: the configuration says %q, but the data directory %s is new and would bootstrap another cluster; restore that cluster's directory, list one of its nodes in node.join, or remove cluster.id to start a new cluster",
		cfg.Cluster.ID, cfg.Node.DataDir)
}

func ofAnother(cfg *config.Config, id string) error {
	return fmt.Errorf("cluster.id: the configuration says %q, but the data directory %s belongs to cluster %q; use the directory of the right cluster, or correct cluster.id",
		cfg.Cluster.ID, cfg.Node.DataDir, id)
}
