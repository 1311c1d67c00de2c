package raftstore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/wire"
)

// Level says how much of the language of the partition log and of the links a node understands. It is what etcd calls the
// cluster version.
//
// Each release that adds a command, a frame of a snapshot or a frame between nodes is one level above the release before, and
// declares them with that level: commands in sinceLevel. Every node announces its level under its boot id. The level in force is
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

// sinceLevel is the level that brought each command. A number that is missing here is no command. Released layouts never
// change, so a command laid out anew, or one with a new kind of transition, takes a number of its own.
var sinceLevel = [256]Level{
	cmdNoop:         LevelReleased,
	cmdInit:         LevelReleased,
	cmdMembership:   LevelReleased,
	cmdRecords:      LevelReleased,
	cmdCursorEnsure: LevelReleased,
	cmdCursorSet:    LevelReleased,
	cmdCursorDrop:   LevelReleased,
	cmdTrim:         LevelReleased,
	cmdCursorRewind: LevelReleased,
	cmdTablePut:     LevelReleased,
	cmdTableDelete:  LevelReleased,
	cmdFold:         LevelReleased,
	cmdRepartition:  LevelReleased,
	cmdNotice:       LevelReleased,
	cmdTableSwap:    LevelReleased,

	cmdSpill: Level5,
	cmdEvict: Level5,

	cmdMemberRecords: Level3,
	cmdWorkers:       Level4,
	cmdEraseEvents:   Level5,
	cmdWorkers5:      Level5,
}

// The table of versions has a row for each node, which that node writes, and one for the level in force. Released nodes keep it
// like any other table.
const (
	tableVersions = "versions"
	keyForce      = "cluster"
	keyReader     = "node/" // and the node id
)

// inForce is the row of the level in force.
type inForce struct {
	level   Level
	release string // of the node that raised it: one that surely understands it
}

func (f inForce) append(dst []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(f.level)), f.release...)
}

// decodeInForce reads a row, or what a disk keeps of it. Nothing means that it was never raised.
func decodeInForce(b []byte) inForce {
	level, n := binary.Uvarint(b)
	if n <= 0 || level > 1<<16 {
		return inForce{level: LevelReleased}
	}
	return inForce{max(Level(level), LevelReleased), string(b[n:])}
}

// inForce is the level as of the last entry applied.
func (s *state) inForce() inForce {
	if tb := s.tables.byName[tableVersions]; tb != nil {
		r, _ := tb.find(keyForce)
		return decodeInForce(r.value)
	}
	return inForce{level: LevelReleased}
}

// beyond is why a node that understands mine cannot take part; nil when it can.
func (f inForce) beyond(mine Level) error {
	if f.level <= mine {
		return nil
	}
	return fmt.Errorf("the cluster uses feature level %d, but this version supports only level %d; upgrade this node to innkeeper %s or later",
		f.level, mine, cmp.Or(f.release, "of the other nodes"))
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
	r := Reader{Node: node, boot: d.String(stringBytesMax), Level: Level(d.Uvarint())}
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
type OlderError struct{ Reason string }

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
	return &OlderError{fmt.Sprintf("%s, which does not support %s; upgrade it, or remove it from the cluster if it will not return",
		strings.Join(older, ", "), what)}
}
