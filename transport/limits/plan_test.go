package limits

import (
	"encoding/json"
	"testing"
)

func TestOwnLimitOverAPlan(t *testing.T) {
	plan := Set{Connections: {Soft: 8, Hard: 10}}
	for own, want := range map[Limit]Limit{
		{}:                   {Soft: 8, Hard: 10},
		{Soft: 5}:            {Soft: 5, Hard: 10},
		{Hard: 4}:            {Hard: 4},
		{Soft: 15, Hard: 20}: {Soft: 15, Hard: 20},
	} {
		entry := Entry{Own: Set{Connections: own}}
		if got := entry.Over(plan)[Connections]; got != want {
			t.Errorf("%+v over %+v is %+v, want %+v", own, plan[Connections], got, want)
		}
	}
}

// Statements store the limits that apply, and count as damaged if those cannot be decoded.
func TestSoftLimitAboveThePlansHardLimitCanBeDecoded(t *testing.T) {
	entry := Entry{Own: Set{Connections: {Soft: 50}, Channels: {Soft: 50}}}
	text, err := json.Marshal(entry.Over(Set{Connections: {Hard: 10}}))
	if err != nil {
		t.Fatal(err)
	}
	var got Set
	err = json.Unmarshal(text, &got)
	want := Set{Connections: {Soft: 10, Hard: 10}, Channels: {Soft: 50}}
	if err != nil || got != want {
		t.Errorf("decoding %s returned %+v, %v", text, got, err)
	}
}

func TestHardThresholdOfZeroIsRefused(t *testing.T) {
	_, err := Set{}.Patch(map[string]any{"connections": map[string]any{"hard": 0}})
	p, refused := AsProblem(err)
	if !refused || p.Field != "connections.hard" {
		t.Errorf("got %v", err)
	}
}
