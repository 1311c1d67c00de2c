package fsm

import (
	"errors"
	"testing"
)

func TestRewindGoesBackOnly(t *testing.T) {
	for _, test := range []struct {
		sink string
		seq  uint64
		want error
		left uint64
	}{
		{"hook", 19, nil, 19},
		{"hook", 20, nil, 20},
		{"hook", 9, nil, 9}, // all that is retained
		{"hook", 8, ErrCompacted, 20},
		{"hook", 0, ErrCompacted, 20},
		{"hook", 21, nil, 20},
		{"hook", ^uint64(0), nil, 20},
		{"other", 15, ErrNoCursor, 20},
	} {
		c := cursors{"hook": 20}
		if err := c.rewind(test.sink, test.seq, 10); !errors.Is(err, test.want) || c["hook"] != test.left || len(c) != 1 {
			t.Errorf("%s to %d: got %v, cursors %v; want %v, %d", test.sink, test.seq, err, c, test.want, test.left)
		}
	}
}
