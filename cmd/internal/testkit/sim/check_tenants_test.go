package sim

import (
	"strings"
	"testing"
)

func TestCheckTenant(t *testing.T) {
	occupied := Event{App: "a", Channel: "room", Type: Occupied, Seq: 3}
	vacated := Event{App: "a", Channel: "room", Type: Vacated, Seq: 5, Ends: 3}
	gap := Event{App: "a", Type: Gap, From: 1, To: 5}
	for _, c := range []struct {
		floods   bool
		accepted []Event
		want     string
	}{
		{false, []Event{occupied, vacated, occupied}, ""},
		{true, []Event{gap}, ""},
		{false, []Event{gap}, "G12 app a is within its share"},
		{true, nil, "G4 app a received neither"},
		{true, []Event{gap, occupied}, "G4 app a last received occupied"},
		{true, []Event{gap, vacated}, "G4 app a received vacated"},
		{false, []Event{occupied, vacated, {App: "b", Seq: 6}}, "of app b"},
	} {
		got := ""
		for _, v := range CheckTenant(&Tenant{App: "a", Floods: c.floods, Attached: []string{"room"}, Accepted: c.accepted}) {
			got += v.Promise + " " + v.What + "\n"
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%v: found %q, want %q", c.accepted, got, c.want)
		}
	}
}
