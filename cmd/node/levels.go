package node

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/compat"
	"innkeeper/raftstore"
)

// kindLevels has the level of each kind of frame.
var kindLevels = protocol.KindLevels()

// planted starts a feature that no release has, for tests of upgrades; nil without the build tag planted. What it returns runs as
// long as the boot.
var planted func(*boot) (run func(life context.Context))

// level is the feature level in force.
func (b *boot) level() int { return int(b.store.Level()) }

// peerLevel is the level that a node is known to understand. The level in force applies also while there is no link from that node.
func (b *boot) peerLevel(node string) int {
	if level := b.cluster.PeerLevel(node); level != 0 {
		return level
	}
	return b.level()
}

// send sends a channel's frame, behind its envelope, unless the node's version does not know it.
func (b *boot) send(node string, session uint64, kind byte, payload []byte) bool {
	payload, ok := b.legible(node, payload)
	if !ok {
		b.log.Error("frame dropped: the destination runs an older version that does not support it; upgrade that node", "peer", node,
			"frame", payload[envelopeBytes])
		return false
	}
	return b.cluster.Send(node, session, kind, payload)
}

// legible is a frame behind its envelope as a node's version reads it: without traces, if it does not know them. ok is false if it does not
// know the frame.
func (b *boot) legible(node string, payload []byte) (as []byte, ok bool) {
	level := frame.Level(payload[envelopeBytes:])
	if level <= int(raftstore.LevelReleased) || b.peerLevel(node) >= level {
		return payload, true
	}
	plain := frame.Untraced(payload[envelopeBytes:])
	if frame.Level(plain) > max(b.cluster.PeerLevel(node), int(raftstore.LevelReleased)) {
		return payload, false
	}
	as = payload[len(payload)-len(plain)-envelopeBytes:]
	copy(as, payload[:envelopeBytes])
	return as, true
}

// releaseMax bounds the version that a node announces: it has to fit where ids do.
const releaseMax = 64

// release is the version that this node announces.
func (n *Node) release() string {
	v := cmp.Or(n.opts.Release, version())
	if v == "" || v == "(devel)" {
		return "development"
	}
	return v[:min(len(v), releaseMax)]
}

// name is what people call this node.
func (n *Node) name() string {
	host, _ := os.Hostname() // "" is no name either
	return cmp.Or(n.cfg.Node.Name, host)
}

// olderNode names another node that reads the log and understands only what the first release does; "" if there is none.
func (b *boot) olderNode() string {
	for _, r := range b.store.Readers() {
		// A newer node says its level on its link before it announces it in the log.
		if r.Level == raftstore.LevelReleased && r.Node != b.node.disk.NodeID() && b.cluster.PeerLevel(r.Node) <= int(raftstore.LevelReleased) {
			return r.Node
		}
	}
	return ""
}

// usage is the configuration in force, for deciding which feature level the cluster needs.
func (b *boot) usage() compat.Usage {
	state, _ := b.applied.State() // unreadable apps are not in force
	return compat.Usage{Apps: b.node.inForce.Load().Apps, RuntimeApps: b.authority.Apps(), Applied: state.Apps, MemberEvents: b.memberEvents.InUse(),
		RegionEvents: b.node.cfg.Node.Region != "" && b.lifecycle.InUse()}
}

// status is what the links, gossip and the log say of the cluster, with the versions that nodes announced.
func (b *boot) status() cluster.Status {
	s := b.cluster.Status()
	b.addClocks(&s)
	s.StaleFiles = b.staleFiles()
	b.addDisks(&s)
	s.Level, s.Differ = int(b.store.Level()), b.filesDiffer()
	readers, newest := map[string]raftstore.Reader{}, raftstore.LevelReleased
	for _, r := range b.store.Readers() {
		readers[r.Node] = r
		newest = max(newest, r.Level)
	}
	for _, node := range slices.Sorted(maps.Keys(readers)) {
		if readers[node].Level < newest {
			s.Older = append(s.Older, node)
		}
	}
	for i := range s.Members {
		s.Members[i].Name = b.overview.NameOf(s.Members[i].Node)
		if r, ok := readers[s.Members[i].Node]; ok && s.Members[i].State != "joining" {
			s.Members[i].Version, s.Members[i].Level = r.Release, int(r.Level)
		}
	}
	return s
}

// supportsLevel3 returns an error that names the nodes which are too old for a feature of level 3.
func (b *boot) supportsLevel3(feature string) error {
	return b.store.Understood(feature, raftstore.Level3)
}
