package eventstream

import (
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestSerialsOfStamps(t *testing.T) {
	for serial, want := range map[string]stamp{
		"01726585978590-001@abc": 1726585978590001,
		"01726585978590-001":     1726585978590001,
		"":                       0,
		"1726585978590-001@abc":  0,
		"0172658597859x-001@abc": 0,
	} {
		got := parseStamp(serial)
		if got != want {
			t.Errorf("%q is %d, want %d", serial, got, want)
		}
		if at, _, _ := strings.Cut(serial, "@"); want != 0 && got.serial() != at {
			t.Errorf("%q becomes %q", serial, got.serial())
		}
	}
}

func TestPositionsAreReadBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := position{
			key: rapid.StringMatching(`([A-Za-z0-9_-]{12}![A-Za-z0-9_.-]{1,40})?`).Draw(t, "key"),
			places: rapid.SliceOfN(rapid.Custom(func(t *rapid.T) place {
				return place{rapid.Uint32().Draw(t, "tag"), stamp(rapid.Uint64().Draw(t, "at"))}
			}), 1, 5).Draw(t, "places"),
		}
		if rapid.Bool().Draw(t, "partial") {
			p.part = partial{rapid.IntRange(0, len(p.places)-1).Draw(t, "of"), stamp(rapid.Uint64().Draw(t, "publish")), rapid.IntRange(1, 1000).Draw(t, "sent")}
		}
		if got, ok := parsePosition(p.String()); !ok || !reflect.DeepEqual(got, p) {
			t.Fatalf("%+v is read back as %+v, %v", p, got, ok)
		}
	})
}

func FuzzPosition(f *testing.F) {
	for _, p := range []position{{}, {key: "k!x", places: []place{{1, 2}}}, {places: []place{{1, 2}, {3, 4}}, part: partial{1, 5, 6}}} {
		f.Add(p.String())
	}
	f.Add("108034@1556804156735-0")
	f.Fuzz(func(t *testing.T, text string) {
		if p, ok := parsePosition(text); ok && p.String() != text {
			t.Errorf("%q becomes %q", text, p.String())
		}
	})
}
