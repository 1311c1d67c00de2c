package compat

import (
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/protocol/protocoltest"
)

func TestTheSettingRaisesOnlyAnInactiveLevel(t *testing.T) {
	for _, c := range []struct {
		requested, older int
		raises           bool
	}{
		{0, protocol.LevelOldest, false},
		{7, protocol.LevelOldest, false},
		{protocol.LevelOldest, protocol.LevelOldest, false},
		{protocol.LevelNewest, protocol.LevelOldest, true},
		{protocol.LevelNewest, 0, false},
	} {
		f, raises := Required(Usage{Requested: c.requested}, protocoltest.WithOlder(c.older))
		if raises != c.raises || raises && f.Level() != c.requested {
			t.Errorf("%+v: got level %d, %v", c, f.Level(), raises)
		}
	}
}
