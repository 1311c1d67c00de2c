package jsonscan

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
)

func FuzzElements(f *testing.F) {
	for _, seed := range []string{`[]`, ` [ ] `, `[1]`, `[ "a,\"]" , {"b":[1,2]},[[],{}], "\\" ]`, `"a,b"`, `null`, `[`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got := slices.Collect(Elements(text))
		var want []json.RawMessage
		if json.Unmarshal(text, &want) == nil && !slices.EqualFunc(got, want, func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
			t.Errorf("%s has the elements %q, want %q", text, got, want)
		}
	})
}

func TestLenOfAnObject(t *testing.T) {
	if n := Len([]byte(`{"a,":{"b":1,"c":2},"d":[3,4]}`)); n != 2 {
		t.Errorf("got %d members, want 2", n)
	}
}

func TestCount(t *testing.T) {
	for text, want := range map[string][2]int{
		``: {0, 0}, `"{[,\"{"`: {0, 0}, `[1,2]`: {0, 2}, `{"a":[{"b":1},2],"c":"\\"}`: {2, 5}, `[{},{`: {2, 4},
	} {
		if objects, values := Count([]byte(text)); [2]int{objects, values} != want {
			t.Errorf("%s: got %d objects and %d values, want %v", text, objects, values, want)
		}
	}
}
