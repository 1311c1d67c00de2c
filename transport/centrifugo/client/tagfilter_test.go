package client

import (
	"strings"
	"testing"

	"github.com/centrifugal/protocol"
	"github.com/centrifugal/protocol/cfjson"

	"innkeeper/transport/centrifugo/publication"
)

var tags = map[string]string{"s": "hello", "n": "9007199254740993"}

func parse(text string) (tagFilter, error) {
	var root protocol.FilterNode
	if err := cfjson.Unmarshal([]byte(text), &root, 0); err != nil {
		return nil, err
	}
	return compileTagFilter(&root)
}

func TestMatching(t *testing.T) {
	const yes, no = `{"key":"s","cmp":"ex"}`, `{"key":"s","cmp":"nex"}`
	message := publication.Message([]byte("1"), tags, nil, false)
	for text, want := range map[string]bool{
		yes: true, no: false,
		`{"key":"s","cmp":"eq","val":"hello"}`:             true,
		`{"key":"s","cmp":"neq","val":"hello"}`:            false,
		`{"key":"absent","cmp":"neq","val":"hello"}`:       true,
		`{"key":"s","cmp":"in","vals":["z","hello","a"]}`:  true,
		`{"key":"s","cmp":"nin","vals":["hello"]}`:         false,
		`{"key":"s","cmp":"sw","val":"he"}`:                true,
		`{"key":"s","cmp":"ew","val":"he"}`:                false,
		`{"key":"s","cmp":"ct","val":"ell"}`:               true,
		`{"key":"n","cmp":"gt","val":"9007199254740992"}`:  true, // equal as float64
		`{"key":"n","cmp":"gte","val":"9007199254740993"}`: true,
		`{"key":"n","cmp":"lt","val":"9007199254740993"}`:  false,
		`{"key":"n","cmp":"lte","val":"-1.5"}`:             false,
		`{"key":"s","cmp":"lt","val":"1"}`:                 false,
		`{"key":"n","cmp":"lt","val":"1e999999999"}`:       false,
		`{"op":"and","nodes":[` + yes + `,` + no + `]}`:    false,
		`{"op":"or","nodes":[` + no + `,` + yes + `]}`:     true,
		`{"op":"not","nodes":[` + no + `]}`:                true,
	} {
		filter, err := parse(text)
		if err != nil || (&tagSelector{filter}).Selects(&message) != want {
			t.Errorf("%s: %v, want %v", text, err, want)
		}
	}
}

func TestInvalidFilters(t *testing.T) {
	const leaf = `{"key":"s","cmp":"ex"}`
	for _, text := range []string{
		`{}`, `{"key":"s","cmp":"eq"}`, `{"cmp":"eq","val":"a"}`, `{"key":"s","cmp":"in"}`, `{"key":"s","cmp":"ex","val":"a"}`,
		`{"key":"s","cmp":"like","val":"a"}`, `{"op":"and"}`, `{"op":"xor","nodes":[` + leaf + `]}`, `{"op":"not","nodes":[null]}`,
		`{"op":"or","nodes":[` + strings.Repeat(leaf+",", maxFilterNodes) + leaf + `]}`,
	} {
		if _, err := parse(text); err == nil {
			t.Errorf("%.80s was accepted", text)
		}
	}
}

func FuzzTagFilter(f *testing.F) {
	f.Add(`{"op":"and","nodes":[{"key":"n","cmp":"gt","val":"1.5"},{"key":"s","cmp":"in","vals":["a"]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		filter, err := parse(text)
		negated, negatedErr := parse(`{"op":"not","nodes":[` + text + `]}`)
		if err == nil && negatedErr == nil && filter(tags) == negated(tags) {
			t.Fatal("a filter agrees with its negation")
		}
	})
}
