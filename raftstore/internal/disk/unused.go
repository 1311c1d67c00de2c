package disk

import (
	"fmt"

	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/fsm"
)

// Unused describes the state of a single-node cluster that never had another member, a state event or a worker group.
type Unused struct {
	ClusterID string
	// Rows has the rows of all tables except those of the log itself, by table.
	Rows map[string][]fsm.Row
}

// ResetUnused empties the Raft state of a stopped node if it is Unused and approve returns true, so that the node starts like a new one.
// It gets a new ID, because the directory may be an old copy from a node that has voted since. The previous state is set aside as in a
// repair. A directory that cannot be read is left to OpenDir.
func ResetUnused(path string, approve func(Unused) bool) (done bool, err error) {
	if IsNew(path) || interrupted(path) || readManifest(path).redundant || mayHaveHadMembers(path) {
		return false, nil
	}
	s, unlock, err := openStopped(path)
	if err != nil {
		return false, nil
	}
	defer unlock()
	state, cluster := s.state, s.state.Cluster()
	alone := !s.shared && len(s.servers) == 1 && s.servers[0].ID == s.manifest.node
	if !alone || s.damage != nil || s.discarded || cluster.ID == "" || cluster.Restored || state.Events().LastSeq() > 0 || len(state.Workers().Groups("")) > 0 {
		return false, nil
	}
	unused := Unused{ClusterID: cluster.ID, Rows: map[string][]fsm.Row{}}
	for _, name := range state.Tables().Names() {
		if name != fsm.TableVersions {
			unused.Rows[name] = state.Tables().View(name).Rows()
		}
	}
	if !approve(unused) {
		return false, nil
	}
	err = replaceState(path, manifest{node: newNodeID(), writer: protocol.LevelNewest}, func(disk Disk) error {
		empty, err := disk.Start()
		if err != nil {
			return err
		}
		return empty.Close()
	})
	if err != nil {
		return false, fmt.Errorf("data dir %s: reset the unused cluster %s: %w", path, cluster.ID, err)
	}
	return true, nil
}

// mayHaveHadMembers reports whether a snapshot has another Raft configuration than that of a single node's bootstrap. It reads only
// metadata, so that the members of a cluster do not load their state twice.
func mayHaveHadMembers(path string) bool {
	snapshots, err := listSnapshotDirs(path)
	if err != nil || len(snapshots) == 0 {
		return err != nil
	}
	meta, err := snapshots[0].readMeta()
	return err != nil || meta.ConfigurationIndex != 1 || len(meta.Configuration.Servers) != 1
}
