package limits

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Gates are the limits of all apps as one node applies them. They are safe for concurrent use.
type Gates struct {
	start   time.Time
	byApp   sync.Map // app → *Gate
	refused sync.Map // Key → *atomic.Uint64, since the start

	limited  atomic.Bool // something is
	demanded demandList

	mu        sync.Mutex
	config    Config // without Sets
	known     map[Scope]*scope
	byName    [NumNames]map[Scope]*scope // those that have a limit
	revisions [NumNames]uint64
	exhausted map[Scope]Name // monthly limits that are used up
}

// Config is what limits there are.
type Config struct {
	Sets map[Scope]Set
	// MessageSizes replaces the node's default message size for some apps. A messageSize limit takes precedence.
	MessageSizes map[string]int
	// Account is whose an app is.
	Account func(app string) string
	// Version is that of the table of limits. Nodes compare it to learn whether they all know a limit.
	Version uint64
}

// scope is one app's or account's limits and what is left of its rates.
type scope struct {
	id      Scope
	limits  Set
	buckets [NumNames]*meteredBucket // of those that are Rate
	since   uint64                   // Config.Version at which this node learned these limits

	account func(app string) string
}

// has says whether an app is in the scope.
func (s *scope) has(app string) bool {
	if s.id.Kind() == "app" {
		return s.id.ID() == app
	}
	return s.id.ID() == s.account(app)
}

// Gate is the limits of one app on one node.
type Gate struct {
	app   string
	gates *Gates
	view  atomic.Pointer[view] // nil: nothing is limited

	defaultSize atomic.Int64 // from Config.MessageSizes
	account     Scope        // as of view; guarded by Gates.mu
}

type view struct {
	scopes    []*scope // with limits: the app's, the account's
	atOnce    [NumNames]bool
	rates     [NumNames]bool  // limited or watched
	single    [NumNames]int64 // the tighter hard threshold
	tight     [NumNames]Scope // whose it is
	exhausted *Refusal        // a monthly limit that is used up
}

// NewGates makes gates that let everything through.
func NewGates() *Gates {
	return &Gates{start: time.Now(), config: Config{Account: func(string) string { return "" }}, known: map[Scope]*scope{}}
}

// Of is an app's gate. It stays the same for ever.
func (g *Gates) Of(app string) *Gate {
	if one, ok := g.byApp.Load(app); ok {
		return one.(*Gate)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if one, ok := g.byApp.Load(app); ok {
		return one.(*Gate)
	}
	one := &Gate{app: app, gates: g}
	g.look(one)
	g.byApp.Store(app, one)
	return one
}

// Set exchanges all limits. What is left of a rate stays.
func (g *Gates) Set(c Config) {
	g.mu.Lock()
	defer g.mu.Unlock()
	sets := c.Sets
	g.config, g.config.Sets = c, nil
	for id := range g.known {
		if _, stays := sets[id]; !stays {
			g.put(id, Set{})
		}
	}
	for id, set := range sets {
		g.put(id, set)
	}
	g.lookAtAll()
	for n := range g.revisions {
		g.revisions[n]++ // accounts may have changed
	}
	g.limited.Store(len(g.known) > 0)
}

// Update replaces the limits of some scopes. An empty set removes them.
func (g *Gates) Update(version uint64, sets map[Scope]Set) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.config.Version = version
	accounts := false
	for id, set := range sets {
		g.put(id, set)
		if app, ok := id.App(); !ok {
			accounts = true
		} else if one, ok := g.byApp.Load(app); ok {
			g.look(one.(*Gate))
		}
	}
	if accounts {
		g.lookAtAll()
	}
	g.limited.Store(len(g.known) > 0)
}

// AccountChanged applies the limits of an app's current account. It reports whether other limits apply to the app now.
func (g *Gates) AccountChanged(app string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	found, ok := g.byApp.Load(app)
	if !ok {
		return false
	}
	one, was, is := found.(*Gate), found.(*Gate).account, AccountScope(g.config.Account(app))
	if was == is {
		return false
	}
	g.look(one)
	if g.known[was] == nil && g.known[is] == nil {
		return false
	}
	for n := range g.revisions {
		g.revisions[n]++
	}
	return true
}

// put replaces the limits of a scope, but does not update the gates. g.mu is held.
func (g *Gates) put(id Scope, set Set) {
	old := g.known[id]
	if old == nil {
		old = &scope{}
	}
	s := &scope{id: id, limits: set, since: old.since, account: g.config.Account}
	for n := range NumNames {
		if set[n] != old.limits[n] {
			s.since = g.config.Version
			g.revisions[n]++
		}
		if set[n] == (Limit{}) {
			delete(g.byName[n], id)
			continue
		}
		if g.byName[n] == nil {
			g.byName[n] = map[Scope]*scope{}
		}
		g.byName[n][id] = s
		if n.Rate() {
			if s.buckets[n] = old.buckets[n]; s.buckets[n] == nil {
				s.buckets[n] = &meteredBucket{key: Key{id, n}, list: &g.demanded}
			}
			s.buckets[n].limit(float64(set[n].Hard))
		}
	}
	if set.Empty() {
		delete(g.known, id)
	} else {
		g.known[id] = s
	}
}

// lookAtAll brings all gates up to date; g.mu is held.
func (g *Gates) lookAtAll() {
	for _, one := range g.byApp.Range {
		g.look(one.(*Gate))
	}
}

// Exhaust sets the scopes that have used up a monthly limit. Their publishes are refused.
func (g *Gates) Exhaust(scopes map[Scope]Name) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if maps.Equal(g.exhausted, scopes) {
		return
	}
	g.exhausted = scopes
	g.lookAtAll()
}

// look brings a gate up to date; g.mu is held.
func (g *Gates) look(one *Gate) {
	one.defaultSize.Store(int64(g.config.MessageSizes[one.app]))
	one.account = AccountScope(g.config.Account(one.app))
	var v view
	for _, id := range []Scope{AppScope(one.app), one.account} {
		s := g.known[id]
		if s == nil {
			continue
		}
		v.scopes = append(v.scopes, s)
		if n, ok := g.exhausted[id]; ok && s.limits[n].Hard > 0 {
			v.exhausted = &Refusal{Name: n, Scope: id, Hard: s.limits[n].Hard}
		}
		for n := range NumNames {
			hard := s.limits[n].Hard
			switch {
			case n.Single():
				if hard > 0 && (v.single[n] == 0 || hard < v.single[n]) {
					v.single[n], v.tight[n] = hard, id
				}
			case n.AtOnce():
				v.atOnce[n] = v.atOnce[n] || hard > 0
			default:
				v.rates[n] = v.rates[n] || s.limits[n] != (Limit{})
			}
		}
	}
	if v.scopes == nil {
		one.view.Store(nil)
	} else {
		one.view.Store(&v)
	}
}

// scopes returns the scopes that have one of some limits, in order.
func (g *Gates) scopes(names ...Name) (list []*scope) {
	g.mu.Lock()
	for _, n := range names {
		list = slices.AppendSeq(list, maps.Values(g.byName[n]))
	}
	g.mu.Unlock()
	return sortedScopes(list)
}

// scope returns nil for a scope without limits.
func (g *Gates) scope(id Scope) *scope {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.known[id]
}

// Count returns the number of scopes with limits.
func (g *Gates) Count() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.known)
}

// InUse reports whether any scope has a limit.
func (g *Gates) InUse(n Name) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.byName[n]) > 0
}

// Version returns the version of the table of limits that the gates apply.
func (g *Gates) Version() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.config.Version
}

// Since returns a version of the table of limits in which a scope had its current limits.
func (g *Gates) Since(id Scope) uint64 {
	if s := g.scope(id); s != nil {
		return s.since
	}
	return 0
}

// Revision changes whenever a limit may have changed for an app that has been passed to Of.
func (g *Gates) Revision(n Name) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.revisions[n]
}

// Any says whether anything is limited at all.
func (g *Gates) Any() bool { return g.limited.Load() }

// MustAsk says whether an app may not open one more of n without leave, or not as fast as it likes.
func (g *Gates) MustAsk(n, rate Name, app string) bool {
	if !g.limited.Load() {
		return false
	}
	v := g.Of(app).view.Load()
	return v != nil && (v.atOnce[n] || v.rates[rate])
}

// Refusal is a limit that was met.
type Refusal struct {
	Name  Name
	Scope Scope
	Hard  int64
	Wait  time.Duration // until it is worth trying again
}

// Spend takes n of a rate, in all scopes that limit it, or of none. nil: they are there. The refusal is counted.
func (o *Gate) Spend(name Name, n int) *Refusal {
	v := o.view.Load()
	if v != nil && v.exhausted != nil && name == MessageRate {
		o.gates.Refused(Key{v.exhausted.Scope, v.exhausted.Name})
		return v.exhausted
	}
	if v == nil || !v.rates[name] {
		return nil
	}
	now := time.Since(o.gates.start)
	for i, s := range v.scopes {
		b := s.buckets[name]
		if b == nil {
			continue
		}
		if wait, ok := b.take(now, n); !ok {
			for _, before := range v.scopes[:i] {
				if b := before.buckets[name]; b != nil {
					b.give(n)
				}
			}
			o.gates.Refused(Key{s.id, name})
			return &Refusal{name, s.id, s.limits[name].Hard, wait}
		}
	}
	return nil
}

// Exceeds reports whether the usage of the app or its account has reached the hard threshold of a limit, and counts that as a refusal.
func (o *Gate) Exceeds(name Name, usage func(Scope) int64) bool {
	v := o.view.Load()
	if v == nil {
		return false
	}
	for _, s := range v.scopes {
		if hard := s.limits[name].Hard; hard > 0 && usage(s.id) >= hard {
			o.gates.Refused(Key{s.id, name})
			return true
		}
	}
	return false
}

// Single is the hard threshold of what is of one channel, connection or publish; 0 is none.
func (o *Gate) Single(name Name) int64 {
	if v := o.view.Load(); v != nil {
		return v.single[name]
	}
	return 0
}

// Refuse counts that the limit of one channel, connection or publish was met, and says what it was.
func (o *Gate) Refuse(name Name) *Refusal {
	v := o.view.Load()
	if v == nil || v.single[name] == 0 { // taken away meanwhile
		return &Refusal{Name: name, Scope: AppScope(o.app)}
	}
	o.gates.Refused(Key{v.tight[name], name})
	return &Refusal{Name: name, Scope: v.tight[name], Hard: v.single[name]}
}

// MaxMessageSize returns the size limit of one publish, in bytes. fallback applies to an app that has no size of its own.
func (o *Gate) MaxMessageSize(fallback int) int {
	return cmp.Or(int(o.Single(MessageSize)), int(o.defaultSize.Load()), fallback)
}

// MaxRequestSize returns the size limit of a frame or request body that carries a publish. It is base unless the app allows large
// messages. The largest message then fits even in JSON, which needs six bytes for a control character.
func (o *Gate) MaxRequestSize(base int) int {
	const envelope = 128 << 10
	if size := o.MaxMessageSize(0); size > DefaultMessageSize {
		return max(base, 6*size+envelope)
	}
	return base
}

// TooLarge counts a publish that exceeded MaxMessageSize, if that comes from a limit.
func (o *Gate) TooLarge() {
	if o.Single(MessageSize) > 0 {
		o.Refuse(MessageSize)
	}
}

// Refused counts that a limit was met.
func (g *Gates) Refused(k Key) {
	n, ok := g.refused.Load(k)
	if !ok {
		n, _ = g.refused.LoadOrStore(k, new(atomic.Uint64))
	}
	n.(*atomic.Uint64).Add(1)
}

// Refusals is how often each limit was met on this node, since the start.
func (g *Gates) Refusals() map[Scope][NumNames]uint64 {
	all := map[Scope][NumNames]uint64{}
	g.refused.Range(func(key, n any) bool {
		k := key.(Key)
		list := all[k.Scope]
		list[k.Name] = n.(*atomic.Uint64).Load()
		all[k.Scope] = list
		return true
	})
	return all
}

// Demand is how much a node was asked for of a rate.
type Demand struct {
	Key
	Asked uint64 `json:"asked"`
	Hard  int64  `json:"hard,omitempty"` // the threshold that the node knows
}

// Demands are those since the last call.
func (g *Gates) Demands() (list []Demand) {
	for _, s := range g.scopes(ChannelRate, ConnectionRate, MessageRate, APIRequestRate) {
		for n, b := range s.buckets {
			if b != nil {
				list = append(list, Demand{Key{s.id, Name(n)}, b.demand(), s.limits[n].Hard})
			}
		}
	}
	g.demanded.prune(func(b *meteredBucket) bool { return !g.current(b) })
	return list
}

// RecentDemands is Demands without the rates that have been unused for several calls.
func (g *Gates) RecentDemands() (list []Demand) {
	g.demanded.prune(func(b *meteredBucket) bool {
		if !g.current(b) {
			return true
		}
		asked, idle := b.recentDemand()
		if !idle {
			list = append(list, Demand{b.key, asked, g.Hard(b.key.Scope, b.key.Name)})
		}
		return idle
	})
	return list
}

// current reports whether a bucket's limit still exists.
func (g *Gates) current(b *meteredBucket) bool {
	s := g.scope(b.key.Scope)
	return s != nil && s.buckets[b.key.Name] == b
}

// Share is what a node may let through of a rate, per second, and what all nodes together are asked for.
type Share struct {
	Key
	Rate  float64 `json:"rate"`
	Asked float64 `json:"asked"`
}

// Share sets this node's part of rates.
func (g *Gates) Share(list []Share) {
	for _, s := range list {
		g.mu.Lock()
		sc := g.known[s.Scope]
		g.mu.Unlock()
		if sc != nil && s.Name < NumNames && sc.buckets[s.Name] != nil {
			sc.buckets[s.Name].share(s.Rate)
		}
	}
}

// sortedScopes orders a list by ID, and removes duplicates.
func sortedScopes(list []*scope) []*scope {
	slices.SortFunc(list, func(a, b *scope) int { return cmp.Compare(a.id, b.id) })
	return slices.CompactFunc(list, func(a, b *scope) bool { return a.id == b.id })
}

// Hard is the hard threshold of a scope; 0 is none.
func (g *Gates) Hard(s Scope, n Name) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if sc := g.known[s]; sc != nil {
		return sc.limits[n].Hard
	}
	return 0
}

// Account is the scope of an app's account.
func (g *Gates) Account(app string) Scope { return AccountScope(g.AccountID(app)) }

// AccountID is the id of an app's account.
func (g *Gates) AccountID(app string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.config.Account(app)
}

// ScopeLimits are the limits of one scope.
type ScopeLimits struct {
	ID     Scope
	Limits Set
	Has    func(app string) bool // whether an app is in the scope
}

// Scopes are all that have limits, in order.
func (g *Gates) Scopes() []ScopeLimits {
	var all []Name
	for n := range NumNames {
		all = append(all, n)
	}
	return g.ScopesWith(all...)
}

// ScopesWith returns the scopes that have one of some limits, in order.
func (g *Gates) ScopesWith(names ...Name) []ScopeLimits {
	scopes := g.scopes(names...)
	list := make([]ScopeLimits, len(scopes))
	for i, s := range scopes {
		list[i] = ScopeLimits{s.id, s.limits, s.has}
	}
	return list
}

// Limits returns the limits of one scope, which may be empty.
func (g *Gates) Limits(id Scope) ScopeLimits {
	if s := g.scope(id); s != nil {
		return ScopeLimits{s.id, s.limits, s.has}
	}
	return ScopeLimits{ID: id}
}

// Limit returns one limit of a scope. It is zero if there is none.
func (g *Gates) Limit(k Key) Limit {
	if s := g.scope(k.Scope); s != nil {
		return s.limits[k.Name]
	}
	return Limit{}
}
