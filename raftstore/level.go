package raftstore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/fsm"
)

// Level says how much of the language of the partition log and of the links a node understands. It is what etcd calls the
// cluster version.
//
// Each release that adds a command, a frame of a snapshot or a frame between nodes is one level above the release before, and
// declares them with that level: commands in sinceLevel of package fsm. Every node announces its level under its boot id. The level in force is
// the highest that was needed so far: it rises with the first use of something newer, as soon as all that read the log
// understand it, and never falls. Until then each node can go back to the release before.
type Level int

const (
	// LevelReleased is what nodes understand that announce no level: all up to commit 579bc3d.
	LevelReleased Level = protocol.Level1
	// Level2 is the level of the second release, commit 5716b61.
	Level2 Level = protocol.Level2
	// Level3 is the level of the third release, commit 9f16e503.
	Level3 Level = protocol.Level3
	// Level4 is the level of the fourth release, commit b1188d1c.
	Level4 Level = protocol.Level4
	// Level5 is everything added since the fourth release.
	Level5 Level = protocol.Level5
	// LevelNewest is what this version understands. Gate a feature on a numbered level, because this one changes with each release.
	LevelNewest Level = protocol.LevelNewest
)

// keyReader, followed by a node ID, is the key of the row in fsm.TableVersions in which that node announces its level.
const keyReader = "node/"

// checkSupported returns an error if the level in force is above the level that this node supports.
func checkSupported(inForce fsm.LevelRow, supported Level) error {
	if inForce.Level <= int(supported) {
		return nil
	}
	return fmt.Errorf("the cluster uses feature level %d, but this version supports only level %d; upgrade this node to innkeeper %s or later",
		inForce.Level, supported, cmp.Or(inForce.Release, "of the other nodes"))
}

// Reader is a node that reads the log, now or when it comes back, with what it announced.
type Reader struct {
	Node    string
	Level   Level
	Release string // "" for a version that announces none
	boot    string
}

func (r *Reader) append(dst []byte) []byte {
	dst = binary.AppendUvarint(wire.AppendBytes(dst, r.boot), uint64(r.Level))
	return append(dst, r.Release...)
}

// decodeReader reads the row of a node. One that a later version laid out otherwise counts as none.
func decodeReader(node string, b []byte) (Reader, bool) {
	d := wire.Reader{Rest: b}
	r := Reader{Node: node, boot: d.String(fsm.MaxStringBytes), Level: Level(d.Uvarint())}
	r.Release = string(d.Rest)
	return r, d.Err == nil && r.Level >= LevelReleased
}

// readersOf lists all that read the log: members, and servers that are no members yet. A dead member reads it when it returns, as
// long as it is a server; later it joins as a new node would, and is refused if it is too old. A member whose present boot has
// announced nothing is a released one, whatever ran there before. linked is the level that a running process of a node said on
// its link, 0 for none; the lower one counts.
func readersOf(members []Member, servers []ServerInfo, announced func(node string) (Reader, bool), linked func(node string) Level) []Reader {
	var list []Reader
	add := func(node, boot string) {
		r, ok := announced(node)
		if !ok || boot != "" && r.boot != boot {
			r = Reader{Node: node, Level: LevelReleased, boot: boot}
		}
		if l := linked(node); l != 0 && l < r.Level {
			r.Level, r.Release = l, ""
		}
		list = append(list, r)
	}
	for _, m := range members {
		if m.State != Dead || slices.ContainsFunc(servers, func(s ServerInfo) bool { return s.ID == m.Node }) {
			add(m.Node, m.Boot)
		}
	}
	for _, s := range servers {
		if !slices.ContainsFunc(members, func(m Member) bool { return m.Node == s.ID }) {
			add(s.ID, "")
		}
	}
	return list
}

// OlderError refuses what some node would not understand. Nothing was done.
type OlderError struct {
	Reason string
	// Pending means that those nodes have only not announced their level since they started, and probably support the feature.
	Pending bool
}

func (e *OlderError) Error() string { return e.Reason }

// refuseOlder is nil when all readers understand a level, which what needs.
func refuseOlder(what string, level Level, readers []Reader) error {
	var older []string
	for _, r := range readers {
		if r.Level < level {
			older = append(older, fmt.Sprintf("node %s runs %s", r.Node, cmp.Or(r.Release, "an older version")))
		}
	}
	if len(older) == 0 {
		return nil
	}
	return &OlderError{Reason: fmt.Sprintf("%s, which does not support %s; upgrade it, or remove it from the cluster if it will not return",
		strings.Join(older, ", "), what)}
}

func (v *View) levelRow() fsm.LevelRow {
	return fsm.LevelRow{Level: int(v.Level), Release: v.LevelRelease}
}
