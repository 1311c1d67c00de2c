package channel

import (
	"testing"
	"time"

	"innkeeper/channel/occupancy"
)

func TestChangedVacateDelayOfAWaitingChannel(t *testing.T) {
	const start = time.Hour
	for name, c := range map[string]struct {
		delay  time.Duration
		outage occupancy.Outage
		want   time.Duration // since start
	}{
		"shorter":                  {delay: time.Second, want: 3 * time.Second},
		"shorter, but ends later":  {delay: 4 * time.Second, want: 5 * time.Second},
		"longer":                   {delay: time.Minute, want: 5 * time.Second},
		"shorter, after an outage": {delay: time.Second, outage: occupancy.Outage{Number: 1, Grace: start + 30*time.Second}, want: 30 * time.Second},
	} {
		settings := Settings{VacateDelay: 5 * time.Second, IdleClose: time.Hour}
		s := NewState("app", "chat", &Profile{Settings: settings}, Stamp{})
		now := Moment{Since: start, Leased: true, Outage: c.outage}
		s.Restore(now, true)
		s.Step(now, Input{Kind: InBarrierPassed}, nil)

		now.Since += 2 * time.Second
		settings.VacateDelay = c.delay
		s.Step(now, Input{Kind: InSettings, Profile: &Profile{Settings: settings}}, nil)
		if got := s.Wake() - start; got != c.want {
			t.Errorf("%s: vacated is due after %v, want %v", name, got, c.want)
		}
	}
}
