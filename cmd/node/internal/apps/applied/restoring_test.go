package applied

import (
	"testing"

	"innkeeper/cluster/tables"
)

func TestRestoringEndsWhenTheNodeHasRecordedItsFile(t *testing.T) {
	mark := Restored("a", func(string, string) bool { return true })[0]
	for _, c := range []struct {
		file    string
		members []string
		want    bool
	}{
		{string(mark.Value), []string{"a", "b"}, true},
		{string(mark.Value), []string{"b"}, false}, // the node was removed before it had applied its file
		{"digest", []string{"a"}, false},
		{noApps, []string{"a"}, false},
	} {
		s, err := Read([]tables.Row{{Key: mark.Key, Value: []byte(c.file)}})
		if got := s.Restoring(c.members); err != nil || got != c.want {
			t.Errorf("file %q, members %v: got %v (%v), want %v", c.file, c.members, got, err, c.want)
		}
	}
}
