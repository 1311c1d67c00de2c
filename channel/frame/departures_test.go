package frame

import (
	"reflect"
	"testing"
)

var sampleDepartures = &Departures{RemainMs: 30_000, Attachments: 3, Subscribers: 2, Members: []DepartedMember{{"ann", "c1"}, {"bob", ""}}}

func TestDeparturesReachOnlyOwnersOfLevel6(t *testing.T) {
	for _, c := range []struct{ frame, older any }{
		{&Register{App: "a", Name: "c", Confirm: true, Departures: sampleDepartures}, &Register{App: "a", Name: "c", Confirm: true}},
		{
			&Snapshot{Registers: []Register{{App: "a", Name: "b", Passive: true}, {App: "a", Name: "c", Departures: sampleDepartures}}},
			&Snapshot{Registers: []Register{{App: "a", Name: "b", Passive: true}, {App: "a", Name: "c"}}},
		},
	} {
		if got := Downgrade(c.frame, func() int { return Level5 }); !reflect.DeepEqual(got, c.older) {
			t.Errorf("a node of level 5 receives %+v, want %+v", got, c.older)
		}
		if encoded, _ := encodeAny(Downgrade(c.frame, func() int { return Level4 })); Level(encoded) != levelReleased {
			t.Errorf("a node of level 4 receives a frame of level %d", Level(encoded))
		}
		encoded, decode := encodeAny(Downgrade(c.frame, func() int { return Level6 }))
		if got, err := decode(encoded); err != nil || !reflect.DeepEqual(got, c.frame) || Level(encoded) != Level6 {
			t.Errorf("%+v has level %d and decodes to %+v, %v", c.frame, Level(encoded), got, err)
		}
		for n := range len(encoded) {
			if _, err := decode(encoded[:n]); err == nil {
				t.Errorf("%T cut to %d bytes decodes", c.frame, n)
			}
		}
	}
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
