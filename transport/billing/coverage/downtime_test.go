package coverage

import "testing"

func TestLastServed(t *testing.T) {
	const second, hour = 1000, 60 * minuteMs
	c := Coverage{gaps: []Gap{
		{Kind: Unobserved, FromMs: 1 * hour, ToMs: 2 * hour},
		{Kind: Unreported, FromMs: 3 * hour, ToMs: 4 * hour},
		{Kind: Restored, FromMs: 5 * hour, ToMs: 6 * hour},
		{Kind: Restored, FromMs: 7 * hour, ToMs: 7*hour + 10*second},
	}}
	for name, row := range map[string]struct{ recovered, want int64 }{
		"before any gap":          {hour / 2, hour / 2},
		"before the first sample": {2*hour - second, hour + 30*second},
		"after the first sample":  {2*hour + 5*second, hour + 30*second},
		"a later, short outage":   {2*hour + minuteMs, 2*hour + minuteMs},
		"other nodes were up":     {4 * hour, 4 * hour},
		"a restore":               {6 * hour, 5*hour + 90*second},
		"an immediate restore":    {7*hour + 10*second, 7*hour + 10*second},
	} {
		if got := c.lastServed(row.recovered); got != row.want {
			t.Errorf("%s: got %d, want %d", name, got, row.want)
		}
	}
}
