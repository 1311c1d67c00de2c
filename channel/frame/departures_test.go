package frame

import (
	"reflect"
	"testing"
)

var sampleDepartures = &Departures{RemainMs: 30_000, Attachments: 3, Subscribers: 2, Members: []DepartedMember{{"ann", "c1"}, {"bob", ""}}}

func TestDeparturesSurviveEncoding(t *testing.T) {
	checkEncoding(t, &Register{App: "a", Name: "c", Confirm: true, Departures: sampleDepartures})
	checkEncoding(t, &Snapshot{Registers: []Register{{App: "a", Name: "b", Passive: true}, {App: "a", Name: "c", Departures: sampleDepartures}}})
}

func FuzzDepartures(f *testing.F) {
	var seed Remains
	seed.AddDepartures(sampleDepartures)
	if got := seed.Departures(); len(got) != 1 || !reflect.DeepEqual(got[0], sampleDepartures) {
		f.Fatalf("read %+v, want %+v", got, sampleDepartures)
	}
	f.Add(seed.More[0].Data)
	f.Add(AppendToOwner(nil, &Register{App: "a", Name: "c", Departures: sampleDepartures}))
	f.Fuzz(func(t *testing.T, data []byte) {
		first, second := Remains{More: []Section{{Kind: sectionDepartures, Data: data}}}, Remains{}
		for _, d := range first.Departures() {
			second.AddDepartures(d)
		}
		if !reflect.DeepEqual(first.Departures(), second.Departures()) {
			t.Fatalf("read %+v, then %+v", first.Departures(), second.Departures())
		}
		if m, err := DecodeToOwner(data); err == nil {
			if again, err := DecodeToOwner(AppendToOwner(nil, m)); err != nil || !reflect.DeepEqual(m, again) {
				t.Fatalf("read %+v, then %+v, %v", m, again, err)
			}
		}
	})
}
