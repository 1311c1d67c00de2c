package targettest

import (
	"strings"
	"testing"
)

func TestVerifyFindsEachViolation(t *testing.T) {
	want := interleaved(1, 4, "a", "b")
	for _, c := range []struct {
		name    string
		arrived []int
		once    bool
		problem string
	}{
		{"channels interleave freely", []int{1, 3, 0, 2}, true, ""},
		{"a repeated batch", []int{0, 1, 2, 0, 1, 2, 3}, false, ""},
		{"duplicate", []int{0, 0, 1, 2, 3}, true, "twice"},
		{"reordered", []int{2, 0, 1, 3}, false, "in place of"},
		{"lost", []int{0, 1, 2}, false, "missing"},
	} {
		var got [][]byte
		for _, i := range c.arrived {
			got = append(got, want[i].Record().Body)
		}
		if err := Verify(want, got, c.once); (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.problem)
		}
	}
	if Verify(nil, [][]byte{want[0].Record().Body}, false) == nil {
		t.Error("an unexpected event was accepted")
	}
}
