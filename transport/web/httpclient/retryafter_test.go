package httpclient

import (
	"net/http"
	"testing"
	"time"
)

func TestRetryAfter(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	date := func(at time.Time) string { return at.Format(http.TimeFormat) }
	for _, test := range []struct {
		text, date string
		want       time.Duration
	}{
		{"120", "", 2 * time.Minute}, {" 1.5 ", "", 1500 * time.Millisecond}, {"0", "", 0}, {"-5", "", 0}, {"", "", 0},
		{"soon", "", 0}, {"NaN", "", 0}, {"99999999999999999999", "", 1e9 * time.Second}, {"1e999", "", 1e9 * time.Second},
		{date(now.Add(time.Minute)), "", time.Minute}, {date(now.Add(-time.Minute)), "", 0},
		{date(now.Add(time.Hour)), date(now.Add(59 * time.Minute)), time.Minute}, // by the target's clock
	} {
		h := http.Header{"Retry-After": {test.text}}
		if test.date != "" {
			h.Set("Date", test.date)
		}
		if got := RetryAfter(h, now); got != test.want {
			t.Errorf("Retry-After %q, Date %q: %v, want %v", test.text, test.date, got, test.want)
		}
	}
}
