package raftstore

import (
	"bytes"
	"encoding/binary"
	"time"

	"innkeeper/actor/std/tick"
	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/fsm"
)

// keyManifest of the stable store holds the encoded manifest. A data directory keeps it in manifestFile instead.
var keyManifest = []byte("innkeeper.manifest")

const manifestFile = "manifest"

// manifest is what a node must know to decide about a repair when its log cannot be read.
type manifest struct {
	node, cluster string
	writer        Level // the newest level of the program that wrote it
	redundant     bool  // the other voters form a quorum without this node
}

func (m manifest) encode() []byte {
	b := wire.AppendBytes(wire.AppendBytes(nil, m.node), m.cluster)
	return appendChecksum(wire.AppendBool(binary.AppendUvarint(b, uint64(m.writer)), m.redundant))
}

// decodeManifest returns the zero manifest for one that is missing or damaged. A later version may append fields.
func decodeManifest(b []byte) manifest {
	body, _ := cutChecksum(b)
	d := wire.Reader{Rest: body}
	m := manifest{node: d.String(fsm.MaxStringBytes), cluster: d.String(fsm.MaxStringBytes), writer: Level(d.Uvarint()), redundant: d.Bool()}
	if d.Err != nil {
		return manifest{}
	}
	return m
}

// allowsDiscard reports whether damaged state may be discarded without asking the operator. What a later version wrote may only look damaged.
func (m manifest) allowsDiscard() bool { return m.redundant && m.writer <= LevelNewest }

// quorumWithout reports whether the voters among servers form a quorum without a node.
func quorumWithout(servers []ServerInfo, node string) bool {
	voters, others := 0, 0
	for _, s := range servers {
		if s.Voter {
			voters++
			if s.ID != node {
				others++
			}
		}
	}
	return others > voters/2
}

// repairStateInterval is how often the manifest and the witness are written, if they have changed.
const repairStateInterval = time.Second

// saveRepairState keeps the manifest and the witness on disk until the store stops.
func (s *Store) saveRepairState() {
	ticker := tick.Every(repairStateInterval)
	for {
		periodic := false
		select {
		case <-s.ctx.Done():
			return
		case <-s.membersChanged:
		case <-ticker.Next():
			periodic = true
		}
		cluster := s.View().ClusterID
		if cluster == "" || !s.votes.current.Load() { // a node that is catching up sees outdated configurations
			continue
		}
		s.saveIfChanged(keyManifest, manifest{s.config.NodeID, cluster, s.config.Level, quorumWithout(s.membership.Servers(), s.config.NodeID)}.encode())
		if periodic {
			s.saveWitness()
		}
	}
}

func (s *Store) saveWitness() {
	if servers := s.membership.Servers(); len(servers) > 1 {
		s.saveIfChanged(keyWitness, s.witness.encode(servers))
	}
}

func (s *Store) saveIfChanged(key, value []byte) {
	if saved, err := s.disk.Get(key); err != nil || !bytes.Equal(saved, value) {
		_ = s.disk.Set(key, value) // a failure stops the store
	}
}
