package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"innkeeper/cluster/protocol"
)

// sinceLevel has the feature level that introduced each command, and 0 for unknown numbers. Released layouts never change, so a new
// layout or a new kind of transition needs a new number.
var sinceLevel = [256]int{
	cmdNoop:         protocol.Level1,
	cmdInit:         protocol.Level1,
	cmdMembership:   protocol.Level1,
	cmdRecords:      protocol.Level1,
	cmdCursorEnsure: protocol.Level1,
	cmdCursorSet:    protocol.Level1,
	cmdCursorDrop:   protocol.Level1,
	cmdTrim:         protocol.Level1,
	cmdCursorRewind: protocol.Level1,
	cmdTablePut:     protocol.Level1,
	cmdTableDelete:  protocol.Level1,
	cmdFold:         protocol.Level1,
	cmdRepartition:  protocol.Level1,
	cmdNotice:       protocol.Level1,
	cmdTableSwap:    protocol.Level1,

	cmdSpill: protocol.Level5,
	cmdEvict: protocol.Level5,

	cmdMemberRecords: protocol.Level3,
	cmdWorkers:       protocol.Level4,
	cmdEraseEvents:   protocol.Level5,
	cmdWorkers5:      protocol.Level5,
	cmdWorkers7:      protocol.Level7,
	cmdTimeline:      protocol.Level7,
	cmdWorkers8:      protocol.Level8,

	cmdDepartureRecords: protocol.Level9,
	cmdWorkers9:         protocol.Level9,

	cmdWorkers10: protocol.Level10,
}

// The table of versions has a row for each node, and one for the feature level in effect. Nodes of level 1 treat it like any other table.
const (
	TableVersions = "versions"
	KeyLevel      = "cluster"
)

// LevelRow is the row that records the feature level in effect.
type LevelRow struct {
	Level   int
	Release string // of the node that raised the level, which therefore supports it
}

// Encode returns the value of the row.
func (r LevelRow) Encode() []byte {
	return append(binary.AppendUvarint(nil, uint64(r.Level)), r.Release...)
}

// DecodeLevelRow reverses Encode. An empty value means that the level has never been raised.
func DecodeLevelRow(b []byte) LevelRow {
	level, n := binary.Uvarint(b)
	if n <= 0 || level > 1<<16 {
		return LevelRow{Level: protocol.Level1}
	}
	return LevelRow{max(int(level), protocol.Level1), string(b[n:])}
}

// Level returns the feature level in effect.
func (t *Tables) Level() LevelRow {
	row, _ := t.Row(TableVersions, KeyLevel)
	return DecodeLevelRow(row.Value)
}

// CommandLevel returns the feature level that introduced an encoded command, or 0 if the command is unknown.
func CommandLevel(cmd []byte) int {
	if len(cmd) == 0 {
		return 0
	}
	return sinceLevel[cmd[0]]
}

// SetPlantedLevel gives a feature level to the command that upgrade tests use, or removes the command if level is 0. It must not be
// called while a State is in use.
func SetPlantedLevel(level int) { sinceLevel[cmdPlanted] = level }

// CheckSupported returns an error if the level in effect is above the level that this node supports.
func (r LevelRow) CheckSupported(supported int) error {
	if r.Level <= supported {
		return nil
	}
	return fmt.Errorf("the cluster uses feature level %d, but this version supports only level %d; upgrade this node to innkeeper %s or later",
		r.Level, supported, cmp.Or(r.Release, "of the other nodes"))
}
