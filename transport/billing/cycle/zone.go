package cycle

import (
	"fmt"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // containers and Windows have no database of time zones

	"innkeeper/transport/billing/meter"
)

// ParseZone reads an IANA name or an offset. The plus sign of an offset arrives as a space if the client did not escape it.
func ParseZone(text string) (*time.Location, *meter.BadParam) {
	text = strings.TrimSpace(text)
	if text == "" || strings.EqualFold(text, "UTC") {
		return time.UTC, nil
	}
	for _, offset := range [...]string{text, "+" + text} {
		if t, err := time.Parse("-07:00", offset); err == nil {
			_, seconds := t.Zone()
			return time.FixedZone(offset, seconds), nil
		}
	}
	if zone, err := time.LoadLocation(text); err == nil && text != "Local" { // nodes may have different local zones
		return zone, nil
	}
	return nil, &meter.BadParam{Field: "timezone", Text: fmt.Sprintf("%.60q is not a time zone; write it like Europe/Berlin or +05:30, with that letter case", text)}
}

// zones caches the time zones of accounts by name, because loading one reads a file.
var zones sync.Map

// location returns the zone of a rule. It was valid when the rule was stored, and zone names are never withdrawn.
func (r Rule) location() *time.Location {
	if zone, ok := zones.Load(r.Zone); ok {
		return zone.(*time.Location)
	}
	zone, bad := ParseZone(r.Zone)
	if bad != nil {
		return time.UTC
	}
	zones.Store(r.Zone, zone)
	return zone
}
