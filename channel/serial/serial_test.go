package serial

import (
	"testing"

	"pgregory.net/rapid"
)

func TestSerialForm(t *testing.T) {
	p := At(1_726_585_978_590, 1)
	if got := p.Format("abc"); got != "01726585978590-001@abc" {
		t.Fatal(got)
	}
	for text, want := range map[string]Stamp{
		"01726585978590-001@abc":     p,
		"01726585978590-001@abc:002": p,
		"01726585978590-001":         p,
		"":                           {},
		"1726585978590-001@abc":      {},
		"01726585978590-0001@abc":    {},
		"0172658597859x-001@abc":     {},
		"01726585978590-0x1@abc":     {},
		"-1726585978590-001@abc":     {},
		"99999999999999-001@abc":     {},
		"01726585978590-00":          {},
		"01726585978590+001@abc":     {},
		"01726585978590-001:002":     {},
		"0172658597859/-00:@abc":     {},
	} {
		if got := Parse(text); got != want {
			t.Errorf("%q reads as %v, want %v", text, got, want)
		}
	}
}

func TestSerialsSortAsTheirPositions(t *testing.T) {
	draw := func(t *rapid.T, label string) Stamp {
		return At(rapid.Int64Range(0, maxUnixMs).Draw(t, label+" ms"), uint16(rapid.IntRange(0, pointCounter).Draw(t, label+" n")))
	}
	rapid.Check(t, func(t *rapid.T) {
		p, q := draw(t, "p"), draw(t, "q")
		if Parse(p.Format("s")) != p {
			t.Fatalf("%v reads back as %v", p, Parse(p.Format("s")))
		}
		if p.Less(q) != (p.Format("s") < q.Format("s")) {
			t.Fatalf("%v and %v sort otherwise as text", p, q)
		}
		next := p.Advance(rapid.Int64Range(0, maxUnixMs).Draw(t, "clock"))
		if !p.Less(next) || p.Format("z") >= next.Format("a") {
			t.Fatalf("%v is followed by %v", p, next)
		}
	})
}

func TestMessageSerials(t *testing.T) {
	const publish = "01726585978590-001@abc"
	for index, want := range map[int]string{0: ":000", 999: ":999", 1000: ":1000"} {
		message := OfMessage(publish, index)
		if p, i, ok := SplitMessage(message); message != publish+want || p != publish || i != index || !ok || PublishOf(message) != Parse(publish) {
			t.Errorf("message %d has the serial %s, which splits into %s, %d, %v", index, message, p, i, ok)
		}
	}
	for _, suffix := range []string{"", ":", ":x", ":-1", ":65536"} {
		if _, _, ok := SplitMessage(publish + suffix); ok {
			t.Errorf("%q is accepted as an index", suffix)
		}
	}
}
