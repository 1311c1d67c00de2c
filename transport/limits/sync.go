package limits

import "time"

// Sync is what a node says to the leader, several times a second while anything is limited.
type Sync struct {
	Holds   []Hold                     `json:"holds,omitempty"`
	Demands []Demand                   `json:"demands,omitempty"`
	Refused map[Scope][NumNames]uint64 `json:"refused,omitempty"` // since the boot began
	// Declares reports that the node's configuration file has limits or plans, which other nodes may lack for a long time.
	Declares bool `json:"declares,omitempty"`
	// Sparse reports that Holds omits the limits under which the node has no quota. Version is that of the table of limits that the
	// node had applied before it collected Holds. Both require feature level 5.
	Sparse  bool   `json:"sparse,omitempty"`
	Version uint64 `json:"version,omitempty"`
}

// Answer is what the leader says to that.
type Answer struct {
	Grants []Grant `json:"grants,omitempty"`
	Shares []Share `json:"shares,omitempty"`
}

// demandKept is for how long what a boot asked for counts, in which it should have said it again.
const demandKept = 3 * time.Second

// missedKept is how long a missed rate is kept for the next call of Missed. A slow commit can delay that call by several seconds.
const missedKept = 10 * time.Second

// silentAfter is when a member that has never reported counts as having no limits. A node that has some reports twice per second.
const silentAfter = 2 * time.Second

// Leader is what one term of a leader knows. It is pure, and not safe for concurrent use.
type Leader struct {
	ledger  *Ledger
	demands map[string]demanded                   // by boot
	refused map[string]map[Scope][NumNames]uint64 // by boot: as last heard
	fresh   map[Scope][NumNames]uint64            // refused since Refusals was called
	members map[string]member                     // by boot
	missed  demanded                              // see Missed; at is when the first rate was added
}

type member struct {
	since time.Time // this leader has known it

	// As in its last Sync.
	reported         time.Time
	declares, sparse bool
	version          uint64
}

type demanded struct {
	at   time.Time
	rate map[Key]float64
	seen bool // Missed has been called since
}

// NewLeader makes one that knows nothing yet.
func NewLeader() *Leader {
	return &Leader{
		ledger: NewLedger(), demands: map[string]demanded{}, refused: map[string]map[Scope][NumNames]uint64{}, fresh: map[Scope][NumNames]uint64{},
	}
}

// Sync takes in what a live boot says, and answers it.
func (l *Leader) Sync(now time.Time, boot string, s *Sync, c Cluster) *Answer {
	c.unlimited = l.noteMembers(now, boot, s, c.Live)
	c.idle = func(boot string, scope Scope) bool {
		return l.members[boot].sparse && l.members[boot].version >= c.Since(scope)
	}
	c.age = func(boot string) time.Duration { return now.Sub(l.members[boot].reported) }
	a := &Answer{Grants: l.ledger.Sync(boot, s.Holds, c)}
	if len(s.Demands) > 0 {
		d := demanded{at: now, rate: make(map[Key]float64, len(s.Demands))}
		since := time.Second
		if last, ok := l.demands[boot]; ok && (!s.Sparse || now.Sub(last.at) < demandKept) {
			since = max(now.Sub(last.at), 100*time.Millisecond)
		}
		for _, one := range s.Demands {
			d.rate[one.Key] = float64(one.Asked) / since.Seconds()
		}
		l.keepUnseen(now, l.demands[boot])
		l.demands[boot] = d
		for _, one := range s.Demands {
			share := l.share(now, boot, one.Key, float64(c.hard(one.Key, one.Hard)), c.Live)
			a.Shares = append(a.Shares, Share{one.Key, share, l.Rate(now, one.Key)})
		}
	}
	l.count(boot, s.Refused)
	for b := range l.refused {
		if _, live := l.ledger.boots[b]; !live {
			delete(l.refused, b)
			delete(l.demands, b)
		}
	}
	return a
}

// keepUnseen remembers the rates of a report that is about to be replaced, unless Missed has been called since it arrived.
func (l *Leader) keepUnseen(now time.Time, d demanded) {
	if d.seen {
		return
	}
	l.expireMissed(now)
	for key, rate := range d.rate {
		if rate == 0 {
			continue
		}
		if l.missed.rate == nil {
			l.missed = demanded{at: now, rate: map[Key]float64{}}
		}
		l.missed.rate[key] = max(l.missed.rate[key], l.Rate(now, key))
	}
}

// expireMissed drops rates that are too old to report. A leader does not call Missed while it knows no limits.
func (l *Leader) expireMissed(now time.Time) {
	if now.Sub(l.missed.at) > missedKept {
		l.missed = demanded{}
	}
}

// Missed returns the highest rates that came and went since the last call. Reports and calls both recur every second, so two reports of
// a boot can fall between two calls.
func (l *Leader) Missed(now time.Time) (rates map[Key]float64) {
	l.expireMissed(now)
	for boot, d := range l.demands {
		d.seen = true
		l.demands[boot] = d
	}
	rates, l.missed = l.missed.rate, demanded{}
	return rates
}

// noteMembers records a report, and returns Cluster.unlimited.
func (l *Leader) noteMembers(now time.Time, reporter string, s *Sync, live []string) func(boot string) bool {
	members, anyDeclares := make(map[string]member, len(live)), false
	for _, boot := range live {
		m, known := l.members[boot]
		if !known {
			m.since = now
		}
		if boot == reporter {
			m.reported, m.declares, m.sparse, m.version = now, s.Declares, s.Sparse, s.Version
		}
		members[boot], anyDeclares = m, anyDeclares || m.declares
	}
	if l.members = members; !anyDeclares {
		return nil
	}
	return func(boot string) bool {
		_, reported := l.ledger.boots[boot]
		return reported || now.Sub(members[boot].since) > silentAfter
	}
}

func (l *Leader) share(now time.Time, boot string, key Key, rate float64, live []string) float64 {
	asked, mine := make([]float64, len(live)), 0
	for i, b := range live {
		if d := l.demands[b]; now.Sub(d.at) < demandKept {
			asked[i] = d.rate[key]
		}
		if b == boot {
			mine = i
		}
	}
	return Shares(rate, asked)[mine]
}

// count notes what was refused since the boot was heard last. What it said to the leader before is not known here, and not
// counted again.
func (l *Leader) count(boot string, refused map[Scope][NumNames]uint64) {
	before, known := l.refused[boot]
	for scope, totals := range refused {
		fresh := l.fresh[scope]
		for n, total := range totals {
			if known && total > before[scope][n] {
				fresh[n] += total - before[scope][n]
			}
		}
		l.fresh[scope] = fresh
	}
	l.refused[boot] = refused
}

// Refusals is how often each limit was met since the last call.
func (l *Leader) Refusals() map[Scope][NumNames]uint64 {
	fresh := l.fresh
	l.fresh = map[Scope][NumNames]uint64{}
	return fresh
}

// Rate is how much is asked for of a rate now, per second, in the whole cluster.
func (l *Leader) Rate(now time.Time, key Key) (sum float64) {
	for _, d := range l.demands {
		if now.Sub(d.at) < demandKept {
			sum += d.rate[key]
		}
	}
	return sum
}
