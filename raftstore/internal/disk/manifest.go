package disk

import (
	"encoding/binary"

	"github.com/hashicorp/raft"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/fsm"
)

const manifestFile = "manifest"

// manifest is what a node must know to decide about a repair when its log cannot be read.
type manifest struct {
	node, cluster string
	writer        int  // the newest level of the program that wrote it
	redundant     bool // the other voters form a quorum without this node
}

// EncodeManifest returns the value of KeyManifest for a node that supports a feature level and sees a Raft configuration.
func EncodeManifest(node, cluster string, level int, servers []fsm.ServerInfo) []byte {
	return manifest{node, cluster, level, QuorumWithout(servers, node)}.encode()
}

func (m manifest) encode() []byte {
	b := wire.AppendBytes(wire.AppendBytes(nil, m.node), m.cluster)
	return AppendChecksum(wire.AppendBool(binary.AppendUvarint(b, uint64(m.writer)), m.redundant))
}

// decodeManifest returns the zero manifest for one that is missing or damaged. A later version may append fields.
func decodeManifest(b []byte) manifest {
	body, _ := CutChecksum(b)
	d := wire.Reader{Rest: body}
	m := manifest{node: d.String(fsm.MaxStringBytes), cluster: d.String(fsm.MaxStringBytes), writer: int(d.Uvarint()), redundant: d.Bool()}
	if d.Err != nil {
		return manifest{}
	}
	return m
}

// allowsDiscard reports whether damaged state may be discarded without asking the operator. What a later version wrote may only look damaged.
func (m manifest) allowsDiscard() bool { return m.redundant && m.writer <= protocol.LevelNewest }

// QuorumWithout reports whether the voters among servers form a quorum without a node.
func QuorumWithout(servers []fsm.ServerInfo, node string) bool {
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

// ServerInfos lists the servers of a Raft configuration.
func ServerInfos(c raft.Configuration) (infos []fsm.ServerInfo) {
	for _, server := range c.Servers {
		infos = append(infos, fsm.ServerInfo{ID: string(server.ID), Addr: string(server.Address), Voter: server.Suffrage == raft.Voter})
	}
	return infos
}
