package frame

import (
	"reflect"
	"testing"

	"innkeeper/channel/event"
)

var sampleEndings = []Ending{
	{Left: event.Departure{TimeMs: 1_700_000_000_000, Reason: event.ReasonConnectionLost}, Grace: LossGrace, Attached: true, Subscriber: true},
	{Left: event.Departure{TimeMs: 1_700_000_000_001, Reason: event.ReasonGoodbye}, Users: []string{"ann", "bob"}},
}

func TestEndingsSurviveEncoding(t *testing.T) {
	checkEncoding(t, &Register{App: "a", Name: "c", Confirm: true, Endings: sampleEndings})
	checkEncoding(t, &Snapshot{Registers: []Register{
		{App: "a", Name: "b", Departures: sampleDepartures}, {App: "a", Name: "c", Passive: true, Endings: sampleEndings},
	}})
}

func FuzzEndings(f *testing.F) {
	var seed Remains
	seed.AddEndings(sampleEndings)
	if got := seed.Endings(); !reflect.DeepEqual(got, sampleEndings) {
		f.Fatalf("read %+v, want %+v", got, sampleEndings)
	}
	f.Add(seed.More[0].Data)
	f.Add(AppendToOwner(nil, &Register{App: "a", Name: "c", Endings: sampleEndings}))
	f.Fuzz(func(t *testing.T, data []byte) {
		first, second := Remains{More: []Section{{Kind: sectionEndings, Data: data}}}, Remains{}
		second.AddEndings(first.Endings())
		if !reflect.DeepEqual(first.Endings(), second.Endings()) {
			t.Fatalf("read %+v, then %+v", first.Endings(), second.Endings())
		}
		if m, err := DecodeToOwner(data); err == nil {
			if again, err := DecodeToOwner(AppendToOwner(nil, m)); err != nil || !reflect.DeepEqual(m, again) {
				t.Fatalf("read %+v, then %+v, %v", m, again, err)
			}
		}
	})
}
