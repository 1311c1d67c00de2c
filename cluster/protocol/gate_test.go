package protocol

import (
	"strings"
	"testing"
)

func TestAssess(t *testing.T) {
	current, older := Node{ID: "a", Level: LevelNewest}, Node{ID: "b", Level: LevelOldest, Release: "0.10.0"}
	starting, lost := Node{ID: "c"}, Node{ID: "d", Down: true}
	for name, c := range map[string]struct {
		members []Node
		pending bool
		message string
	}{
		"all support it":            {[]Node{current, {ID: "e", Level: LevelNewest, Down: true}}, false, ""},
		"an older node":             {[]Node{current, older}, false, "node b runs 0.10.0, which does not support a new feature; upgrade it"},
		"a node that is starting":   {[]Node{current, starting}, true, "node c has not announced its version, so the cluster cannot use a new feature yet"},
		"a node that never started": {[]Node{starting, lost}, false, "node c, d has not announced"},
		"older and starting":        {[]Node{starting, older}, false, "node b runs 0.10.0, which"},
	} {
		s := Assess(AtLevel("a new feature", LevelNewest), c.members)
		message := ""
		if err := s.Err(); err != nil {
			message = err.Error()
		}
		if s.Usable() != (c.message == "") || s.Usable() != (message == "") || s.Pending() != c.pending || !strings.HasPrefix(message, c.message) {
			t.Errorf("%s: usable %t, pending %t, error %q", name, s.Usable(), s.Pending(), message)
		}
	}
}
