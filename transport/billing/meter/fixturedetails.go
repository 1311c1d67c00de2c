package meter

import "fmt"

// fixtureDetails holds the numbers that a fixture may have although nothing measures them. They are stored in this order.
type fixtureDetails [numDetails]uint64

// The first index of each group in fixtureDetails.
const (
	persistedMessages = 0 // count, data
	persistedPresence = 2
	plainConnections  = 4 // see kindPeak
	tlsConnections    = plainConnections + kindSize
	numDetails        = tlsConnections + kindSize
)

// The offsets within a kind of connections.
const (
	kindPeak = iota
	kindMin
	kindArea
	kindOpened
	kindRefused
	kindSize
)

var connectionKinds = map[string]int{"plain": plainConnections, "tls": tlsConnections}

// Persisted is the number and size of stored messages.
type Persisted struct {
	All      Amount `json:"all"`
	Messages Amount `json:"messages"`
	Presence Amount `json:"presence"`
}

// details returns nil if the fixture has none.
func (f *fixture) details(ms int64) (*fixtureDetails, error) {
	p := &f.Persisted
	d := fixtureDetails{p.Messages.Count, p.Messages.Data, p.Presence.Count, p.Presence.Data}
	for name, at := range connectionKinds {
		given := f.Connections[name]
		g, err := given.measured(ms)
		if err != nil {
			return nil, fmt.Errorf("connections.%s: %w", name, err)
		}
		copy(d[at:], []uint64{uint64(g.Peak), uint64(g.Min), uint64(g.Area), given.Opened, given.Refused})
	}
	if d == (fixtureDetails{}) {
		return nil, nil
	}
	return &d, nil
}

// merged returns the details of two intervals together. other may be nil.
func (d *fixtureDetails) merged(other *fixtureDetails) *fixtureDetails {
	if other == nil {
		return d
	}
	sum := *d
	for i, v := range other {
		sum[i] += v
	}
	for _, at := range connectionKinds {
		sum[at+kindPeak], sum[at+kindMin] = max(d[at+kindPeak], other[at+kindPeak]), min(d[at+kindMin], other[at+kindMin])
	}
	return &sum
}

func (d *fixtureDetails) persisted() Persisted {
	messages := Amount{Count: d[persistedMessages], Data: d[persistedMessages+1]}
	presence := Amount{Count: d[persistedPresence], Data: d[persistedPresence+1]}
	return Persisted{All: Amount{Count: messages.Count + presence.Count, Data: messages.Data + presence.Data}, Messages: messages, Presence: presence}
}

// connections returns the connections of the kind that starts at an index of the row's details.
func (d *fixtureDetails) connections(r *Row, at int) Resource {
	g := Gauge{Peak: int64(d[at+kindPeak]), Min: int64(d[at+kindMin]), Area: int64(d[at+kindArea])}
	return Resource{Peak: g.Peak, Min: g.Min, Mean: r.Mean(&g), Opened: d[at+kindOpened], Refused: d[at+kindRefused]}
}

// leaves returns the row's details by their names in the flat shape.
func (d *fixtureDetails) leaves(r *Row) (list []leaf) {
	p := d.persisted()
	for kind, a := range map[string]Amount{"all": p.All, "messages": p.Messages, "presence": p.Presence} {
		path := "messages.persisted." + kind
		list = append(list, leaf{path + ".count", float64(a.Count)}, leaf{path + ".data", float64(a.Data)})
	}
	for kind, at := range connectionKinds {
		path, c := "connections."+kind, d.connections(r, at)
		list = append(list, leaf{path + ".peak", float64(c.Peak)}, leaf{path + ".min", float64(c.Min)}, leaf{path + ".mean", c.Mean},
			leaf{path + ".opened", float64(c.Opened)}, leaf{path + ".refused", float64(c.Refused)})
	}
	return list
}
