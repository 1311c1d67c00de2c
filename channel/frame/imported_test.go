package frame

import "testing"

func TestIsImported(t *testing.T) {
	for extras, want := range map[string]bool{
		``: false, `{"imported":true}`: true, `{ "a": 1, "imported" : true }`: true, `{"\u0069mported":true}`: true,
		`{"imported":false}`: false, `{"imported":"true"}`: false, `{"headers":{"imported":true}}`: false, `["imported"]`: false,
	} {
		if m := (Message{Extras: []byte(extras)}); m.IsImported() != want {
			t.Errorf("%s: got %v", extras, !want)
		}
	}
}
