package config

import "time"

// Bounds of what the meter keeps.
const (
	minMeterRetention = time.Hour
	maxMeterRetention = 100 * 366 * 24 * time.Hour
	maxMeterMinutes   = 62 * 24 * time.Hour
)

// meter checks that coarse figures are there for at least as long as fine ones.
func (c checker) meter() {
	m := &c.cfg.Meter
	if m.MemoryBytes < 0 {
		c.bad("meter.memory_bytes", "%d is negative; give a number of bytes, such as 32MB", m.MemoryBytes)
	}
	shorter := minMeterRetention
	for _, k := range []struct {
		key   string
		value time.Duration
		most  time.Duration
	}{
		{"meter.minutes", m.Minutes, maxMeterMinutes}, {"meter.hours", m.Hours, maxMeterRetention},
		{"meter.days", m.Days, maxMeterRetention}, {"meter.months", m.Months, maxMeterRetention},
	} {
		switch {
		case k.value < minMeterRetention || k.value > k.most:
			c.bad(k.key, "%v is out of range; it must be from %v to %v", k.value, minMeterRetention, k.most)
		case k.value < shorter:
			c.bad(k.key, "%v is shorter than the %v retention of the finer statistics; it must be at least as long", k.value, shorter)
		default:
			shorter = k.value
		}
	}
}
