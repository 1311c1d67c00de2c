package frame

import (
	"errors"
	"reflect"
	"testing"
)

func TestCounterSurvivesEncoding(t *testing.T) {
	for _, m := range []ToOwner{
		&Publish{App: "a", Name: "n", ID: "i", IdempotencyKey: "k", Messages: []Message{{Kind: StringData, Data: []byte("x")}}, Counter: RESTCounter},
		&PresenceChange{App: "a", Name: "n", ConnID: "c", Members: []Member{{Action: Enter, ClientID: "ann"}}, Counter: PresenceCounter},
	} {
		got, err := DecodeToOwner(AppendToOwner(nil, m))
		if err != nil || *counterOf(got) != *counterOf(m) {
			t.Errorf("%+v arrives as %+v, %v", m, got, err)
		}
	}
}

func TestMalformedCountersAreRefused(t *testing.T) {
	publish := AppendToOwner(nil, &Publish{App: "a", Name: "n"})
	for name, encoded := range map[string][]byte{
		"no frame":    {frameCounted, 1},
		"zero":        append([]byte{frameCounted, 0}, publish...),
		"unknown":     append([]byte{frameCounted, 4}, publish...),
		"two":         append([]byte{frameCounted, 1, frameCounted, 1}, publish...),
		"for a query": AppendToOwner([]byte{frameCounted, 1}, &Query{App: "a", Name: "n"}),
	} {
		if m, err := DecodeToOwner(encoded); !errors.Is(err, ErrFrame) {
			t.Errorf("%s: got %+v, %v", name, m, err)
		}
	}
}

func TestUncountedPublishesReachTheNextOwner(t *testing.T) {
	var r Remains
	want := []Uncounted{{"1", Usage{RealtimeCounter, 2, 300}}, {"2", Usage{PresenceCounter, 1, 0}}}
	r.AddUncounted(want[0])
	r.AddHandover(Handover{Occupants: 1})
	r.AddUncounted(want[1])
	if got := r.Uncounted(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
