package checker

import (
	"maps"
	"slices"
	"time"
)

// ResumeLimit is how soon every channel must accept publishes again after one node's disk hangs or fills up.
const ResumeLimit = 5 * time.Second

// Publish is one message that a client sent to a channel with persistence.
type Publish struct {
	ID, Channel string
	Node        string // the node that it was first sent to
	Sent        time.Time
	Acked       time.Time // zero if it was never acknowledged
	Refusal     string    // the error, if it was refused
}

// Disconnect is a connection that ended although its client did not close it.
type Disconnect struct {
	Node, Reason string
	At           time.Time
}

// NodeFault is a period in which exactly one node had a fault and nothing else was wrong with the cluster.
type NodeFault struct {
	Node, Kind string
	From, To   time.Time // To is when the node was ready again
	// ResumeWithin limits how long a channel may be unavailable during the fault. Zero means that this is not checked.
	ResumeWithin time.Duration
}

// Reading is the complete history of some channels at one time.
type Reading struct {
	Name     string              // the circumstances, for reports
	At       time.Time           // before the first request
	Channels map[string][]string // message IDs, oldest first
}

// Containment is what clients observed of the promise that a fault on a minority of nodes stays on those nodes (G10).
type Containment struct {
	Publishes   []Publish // in the order in which they were sent
	Disconnects []Disconnect
	Faults      []NodeFault
	Readings    []Reading
}

// Check returns all violations of G10.
func (c *Containment) Check() []Violation {
	var f found
	for _, r := range c.Readings {
		c.checkReading(&f, r)
	}
	for _, fault := range c.Faults {
		c.checkConnections(&f, fault)
		if fault.ResumeWithin == 0 {
			continue
		}
		outages := c.Outages(fault)
		if len(outages) == 0 {
			f.add("G10", Event{}, "nothing was published through a healthy node during the fault (%s on %s)", fault.Kind, fault.Node)
		}
		for _, channel := range slices.Sorted(maps.Keys(outages)) {
			if o := outages[channel]; o.Length > fault.ResumeWithin {
				f.add("G10", Event{Channel: channel}, "unavailable: no publish was accepted for %v from %s (%s on %s from %s; limit %v; refusal: %q)",
					o.Length.Round(time.Millisecond), clock(o.Sent), fault.Kind, fault.Node, clock(fault.From), fault.ResumeWithin, o.Refusal)
			}
		}
	}
	return f
}

// checkReading requires every acknowledged message exactly once, every other published message at most once, and no
// message that was not published.
func (c *Containment) checkReading(f *found, r Reading) {
	for _, channel := range slices.Sorted(maps.Keys(r.Channels)) {
		copies := map[string]int{}
		for _, id := range r.Channels[channel] {
			copies[id]++
		}
		var lost, repeated []Publish
		for _, p := range c.Publishes {
			if p.Channel != channel {
				continue
			}
			switch n := copies[p.ID]; {
			case n > 1:
				repeated = append(repeated, p)
			case n == 0 && !p.Acked.IsZero() && p.Acked.Before(r.At):
				lost = append(lost, p)
			}
			delete(copies, p.ID)
		}
		at := Event{Channel: channel}
		if len(lost) > 0 {
			first, last := lost[0], lost[len(lost)-1]
			f.add("G10", at, "lost: %d acknowledged messages are missing from history %s, from %s (acknowledged at %s) to %s (%s)",
				len(lost), r.Name, first.ID, clock(first.Acked), last.ID, clock(last.Acked))
		}
		if len(repeated) > 0 {
			f.add("G10", at, "duplicated: %d messages are in history more than once %s, first %s (sent at %s)",
				len(repeated), r.Name, repeated[0].ID, clock(repeated[0].Sent))
		}
		if len(copies) > 0 {
			f.add("G10", at, "invented: history %s has %d messages that were not published here, such as %q",
				r.Name, len(copies), slices.Min(slices.Collect(maps.Keys(copies))))
		}
	}
}

// checkConnections requires that only the faulty node disconnects clients.
func (c *Containment) checkConnections(f *found, fault NodeFault) {
	for _, d := range c.Disconnects {
		if d.Node != fault.Node && fault.covers(d.At) {
			f.add("G10", Event{}, "disconnected: healthy %s lost a client at %s (%s on %s from %s): %s",
				d.Node, clock(d.At), fault.Kind, fault.Node, clock(fault.From), d.Reason)
		}
	}
}

func (n NodeFault) covers(t time.Time) bool { return !t.Before(n.From) && !t.After(n.To) }

// PublishOutage is the time from a publish until its channel acknowledged that publish or a later one.
type PublishOutage struct {
	Publish
	Length time.Duration
}

// never is the length of an outage that did not end.
const never = 24 * time.Hour

// Outages returns the longest outage of each channel that began during a fault, as clients of healthy nodes saw it.
func (c *Containment) Outages(fault NodeFault) map[string]PublishOutage {
	longest := map[string]PublishOutage{}
	accepted := map[string]time.Time{} // the earliest acknowledgement of the publishes visited so far
	for _, p := range slices.Backward(c.Publishes) {
		if p.Node == fault.Node {
			continue
		}
		next, ok := accepted[p.Channel]
		if !p.Acked.IsZero() && (!ok || p.Acked.Before(next)) {
			next, ok = p.Acked, true
			accepted[p.Channel] = next
		}
		length := never
		if ok {
			length = next.Sub(p.Sent)
		}
		// The probes that end a fault are sent at the same simulated instant. Only one per channel is awaited, so they do not count.
		if fault.covers(p.Sent) && p.Sent.Before(fault.To) && length >= longest[p.Channel].Length {
			longest[p.Channel] = PublishOutage{p, length}
		}
	}
	return longest
}

// LongestOutage returns the longest of the Outages of a fault.
func (c *Containment) LongestOutage(fault NodeFault) (longest time.Duration) {
	for _, o := range c.Outages(fault) {
		longest = max(longest, o.Length)
	}
	return longest
}
