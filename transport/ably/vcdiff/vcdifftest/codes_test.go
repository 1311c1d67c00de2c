package vcdifftest

import "testing"

func TestTableIsComplete(t *testing.T) {
	// Samples of RFC 3284 §5.6.
	for code, want := range map[int][2]half{
		0: {{kind: run}}, 1: {{kind: add}}, 18: {{kind: add, size: 17}}, 19: {{kind: copying}}, 20: {{kind: copying, size: 4}},
		162: {{kind: copying, size: 18, mode: 8}}, 163: {{kind: add, size: 1}, {kind: copying, size: 4}},
		234: {{kind: add, size: 4}, {kind: copying, size: 6, mode: 5}}, 235: {{kind: add, size: 1}, {kind: copying, size: 4, mode: 6}},
		247: {{kind: copying, size: 4}, {kind: add, size: 1}}, 255: {{kind: copying, size: 4, mode: 8}, {kind: add, size: 1}},
	} {
		if table[code] != want {
			t.Errorf("code %d is %v, want %v", code, table[code], want)
		}
	}
}
