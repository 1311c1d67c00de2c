package frame

const frameSkipped byte = 0xe2

// Congested refuses a read whose answer the path to the gateway cannot carry now. The gateway repeats the request.
const Congested Refusal = 64

// TooFewReplicas refuses a publish or presence change because the owner cannot reach the minimum number of replicas.
const TooFewReplicas Refusal = 65

// Skipped tells a gateway that deliveries of a channel, up to Serial, were not sent because it could not keep up. The gateway fetches
// them as it does for any other gap.
type Skipped struct {
	App, Name string
	Serial    string
}

func (*Skipped) toGateway() {}

// Skippable reports whether a gateway can recover from missing the delivery. Presence changes also maintain state there.
func (d *Delivery) Skippable() bool { return len(d.Messages) > 0 && len(d.Presence) == 0 }

// Bytes estimates the size of the delivery's frame.
func (d *Delivery) Bytes() int {
	n := 96 + len(d.Name) + Size(d.Messages)
	for i := range d.Presence {
		n += d.Presence[i].Size()
	}
	return n
}

// Read describes the answer to a read.
type Read struct {
	App   string // empty if the answer does not name it
	Bytes int    // estimated size
}

// ReadOf describes m if it is the answer to a read, and returns the zero Read otherwise.
func ReadOf(m ToGateway) (r Read) {
	switch m := m.(type) {
	case *HistoryResult:
		for _, d := range m.Deliveries {
			r.App, r.Bytes = d.App, r.Bytes+d.Bytes()
		}
	case *PresencePage:
		for i := range m.Members {
			r.Bytes += m.Members[i].Size()
		}
	}
	return r
}

// RefuseRead returns the refusal that replaces an answer for which ReadOf reports a size.
func RefuseRead(m ToGateway) ToGateway {
	if page, ok := m.(*PresencePage); ok {
		return &PresencePage{Req: page.Req, Refusal: Congested}
	}
	return &HistoryResult{Req: m.(*HistoryResult).Req, Refusal: Congested}
}
