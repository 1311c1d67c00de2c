package fsm

import (
	"slices"
	"strings"
	"testing"

	"innkeeper/channel/event"
	"innkeeper/cluster/protocol"
)

// released is the language of the log as version 0.1 understands it. It never changes.
var released = struct {
	commands               map[command]string
	kinds, notices, frames []byte
}{
	commands: map[command]string{
		1: "noop", 2: "init", 3: "membership", 4: "records", 5: "cursor-ensure", 6: "cursor-set", 7: "cursor-drop", 8: "trim", 9: "cursor-rewind",
		10: "table-put", 11: "table-delete", 12: "fold", 13: "repartition", 16: "notice", 17: "table-swap",
	},
	kinds: []byte{1, 2, 3, 4}, notices: []byte{0, 5, 6},
	frames: []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 13},
}

// newer has what came later besides commands. Whoever adds to it makes sure that the code which writes it asks first: for frames of
// snapshots Tables.Level, for the others Levels.Check in raftstore.
var newer = struct{ kinds, notices, frames []byte }{
	kinds:  []byte{byte(event.MemberAdded), byte(event.MemberRemoved), byte(event.RegionActive), byte(event.RegionInactive)},
	frames: []byte{frameBacklogs, frameFloors, frameAppFold, frameWaiting, frameUsers, frameRegions, frameWorkers, frameTimelines},
}

// TestReleasedLanguage tries every number: what a released node does not know has a level above it, and so is proposed only when
// all nodes understand it.
func TestReleasedLanguage(t *testing.T) {
	const remedy = "a released node would stop; see sinceLevel in level.go"
	var kinds, notices, frames []byte
	for n := range 256 {
		b := byte(n)
		for version := range 256 {
			cmd, _, err := splitCommand([]byte{b, byte(version)})
			name, old := released.commands[command(b)]
			switch known := err == nil; {
			case old && version == 1 && (!known || cmd.String() != name || sinceLevel[cmd] != firstLevel):
				t.Errorf("command %d must stay %s of level %d", n, name, firstLevel)
			case known && (!old || version != 1) && (sinceLevel[cmd] <= 4 && cmd != cmdMemberRecords && cmd != cmdWorkers || sinceLevel[cmd] > protocol.LevelNewest): // levels 2 to 4 added no other command
				t.Errorf("command %d version %d has level %d: %s", n, version, sinceLevel[cmd], remedy)
			case known && old && version != 1:
				t.Errorf("%v has a new version %d; it needs a number of its own: %s", cmd, version, remedy)
			}
		}
		if isTransition(event.Kind(b)) {
			kinds = append(kinds, b)
		}
		notice := (&Notice{Table: "t", Key: "k", Kind: event.Kind(b)}).append(nil)
		if CheckCommand(notice) == nil {
			notices = append(notices, b)
		}
		l := loader{state: New()}
		if err := l.load(b, nil); b == frameEnd || err == nil || !strings.Contains(err.Error(), "unknown kind") {
			frames = append(frames, b)
		}
		put := (&TableChange{Put: Put{Table: "t", Key: "k"}}).append(nil)
		put[7] = b // flags, behind head, table, key and time
		if known := CheckCommand(put) == nil; known != (b <= tableIfAbsent) {
			t.Errorf("flags %#x of a put are known: %v; %s", b, known, remedy)
		}
	}
	for _, c := range []struct {
		what          string
		got, old, new []byte
	}{
		{"transitions", kinds, released.kinds, newer.kinds}, {"notices", notices, released.notices, newer.notices},
		{"frames of snapshots", frames, released.frames, newer.frames},
	} {
		if !slices.Equal(c.got, slices.Sorted(slices.Values(slices.Concat(c.old, c.new)))) {
			t.Errorf("%s: this version knows %v, released nodes %v: %s", c.what, c.got, c.old, remedy)
		}
	}
}
