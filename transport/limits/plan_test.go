package limits

import "testing"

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

func TestHardThresholdOfZeroIsRefused(t *testing.T) {
	_, err := Set{}.Patch(map[string]any{"connections": map[string]any{"hard": 0}})
	p, refused := AsProblem(err)
	if !refused || p.Field != "connections.hard" {
		t.Errorf("got %v", err)
	}
}
