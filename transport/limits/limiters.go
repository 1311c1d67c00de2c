package limits

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Config is a complete set of limits.
type Config struct {
	Sets map[Scope]Set
	// MessageSizes replaces the node's default message size for some apps. A messageSize limit takes precedence.
	MessageSizes map[string]int
	// Account returns the account of an app, and AppsOf the apps of an account. If AppsOf is nil, each use searches all apps.
	Account func(app string) string
	AppsOf  func(account string) iter.Seq[string]
	// Version is that of the table of limits. Nodes compare it to learn whether they all know a limit.
	Version uint64
}

// Limiters holds the limits of all scopes on one node, and the Limiter of each app. It is safe for concurrent use.
type Limiters struct {
	refusalCounts
	start    time.Time
	byApp    sync.Map // app → *Limiter
	limited  atomic.Bool
	demanded demandList

	mu        sync.Mutex
	config    Config // without Sets
	scopes    map[Scope]*scope
	byName    [NumNames]map[Scope]*scope // those that have a limit
	revisions [NumNames]uint64
	lowerings uint64         // see scope.lowered
	exhausted map[Scope]Name // monthly limits that are used up

	// See takeChanges.
	changed    map[Scope]struct{}
	allChanged bool
	used       []*Limiter // see takeUsed
}

// scope has the limits of one app or account, and what is left of its rates. It is replaced when its limits change.
type scope struct {
	id      Scope
	limits  Set
	buckets [NumNames]*meteredBucket // for the names that are a Rate
	lowered uint64                   // changes whenever a limit on connections or channels is lowered or added
	since   uint64                   // Config.Version at which this node learned these limits
}

// NewLimiters returns Limiters that admit everything.
func NewLimiters() *Limiters {
	return &Limiters{
		start: time.Now(), config: Config{Account: func(string) string { return "" }},
		scopes: map[Scope]*scope{}, exhausted: map[Scope]Name{}, changed: map[Scope]struct{}{},
	}
}

// Of returns the Limiter of an app, which is always the same.
func (ls *Limiters) Of(app string) *Limiter {
	if l, ok := ls.byApp.Load(app); ok {
		return l.(*Limiter)
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if l, ok := ls.byApp.Load(app); ok {
		return l.(*Limiter)
	}
	l := &Limiter{app: app, all: ls}
	ls.refresh(l)
	ls.byApp.Store(app, l)
	return l
}

// Set replaces all limits. What is left of a rate stays.
func (ls *Limiters) Set(c Config) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	sets := c.Sets
	ls.config, ls.config.Sets, ls.allChanged = c, nil, true
	for id := range ls.scopes {
		if _, stays := sets[id]; !stays {
			ls.put(id, Set{})
		}
	}
	for id, set := range sets {
		ls.put(id, set)
	}
	for _, l := range ls.byApp.Range {
		ls.refresh(l.(*Limiter))
	}
	ls.reviseAll() // accounts may have changed
	ls.limited.Store(len(ls.scopes) > 0)
}

// Update replaces the limits of some scopes. An empty set removes them.
func (ls *Limiters) Update(version uint64, sets map[Scope]Set) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.config.Version = version
	for id, set := range sets {
		ls.put(id, set)
		ls.refreshScope(id)
		ls.changed[id] = struct{}{}
	}
	ls.limited.Store(len(ls.scopes) > 0)
}

// AccountChanged applies the limits of an app's current account. It reports whether other limits may apply to the app now.
func (ls *Limiters) AccountChanged(app string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	found, ok := ls.byApp.Load(app)
	if !ok {
		return false
	}
	l := found.(*Limiter)
	was, before := l.account, l.scopes()
	ls.refresh(l) // also within one account, because refreshScope omits an app while it does not exist
	if slices.Equal(before, l.scopes()) {
		return false
	}
	ls.changed[was], ls.changed[l.account] = struct{}{}, struct{}{}
	ls.reviseAll()
	return true
}

// SetExhausted sets whether a scope has used up a monthly limit, and which one. Its publishes are then refused.
func (ls *Limiters) SetExhausted(id Scope, n Name, exhausted bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if before, was := ls.exhausted[id]; was == exhausted && (!was || before == n) {
		return
	}
	if ls.exhausted[id] = n; !exhausted {
		delete(ls.exhausted, id)
	}
	ls.refreshScope(id)
}

// takeChanges returns the version of the limits, and the scopes whose limits or apps have changed since the previous call.
func (ls *Limiters) takeChanges() (version uint64, changed []Scope, all bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if len(ls.changed) > 0 {
		changed, ls.changed = slices.Collect(maps.Keys(ls.changed)), map[Scope]struct{}{}
	}
	all, ls.allChanged = ls.allChanged, false
	return ls.config.Version, changed, all
}

// UsageChanged is Limiter.UsageChanged for an app ID.
func (ls *Limiters) UsageChanged(app string) {
	if ls.limited.Load() {
		ls.Of(app).UsageChanged()
	}
}

// takeUsed returns the apps whose usage has changed since the previous call. The caller counts them afterwards.
func (ls *Limiters) takeUsed() []*Limiter {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	used := ls.used
	ls.used = nil
	for _, l := range used {
		l.used.Store(false)
	}
	return used
}

func (ls *Limiters) reviseAll() {
	for n := range ls.revisions {
		ls.revisions[n]++
	}
}

// put replaces the limits of a scope, but does not refresh its apps. ls.mu is held.
func (ls *Limiters) put(id Scope, set Set) {
	old := cmp.Or(ls.scopes[id], &scope{})
	if old.limits == set {
		return
	}
	s := &scope{id: id, limits: set, since: ls.config.Version, lowered: old.lowered}
	for n := range NumNames {
		if was := old.limits[n].Hard; n.AtOnce() && Tighter(was, set[n].Hard) != was {
			ls.lowerings++
			s.lowered = ls.lowerings
		}
		if set[n] != old.limits[n] {
			ls.revisions[n]++
		}
		if set[n] == (Limit{}) {
			delete(ls.byName[n], id)
			continue
		}
		if ls.byName[n] == nil {
			ls.byName[n] = map[Scope]*scope{}
		}
		ls.byName[n][id] = s
		if n.Rate() {
			if s.buckets[n] = old.buckets[n]; s.buckets[n] == nil {
				s.buckets[n] = &meteredBucket{key: Key{id, n}, list: &ls.demanded}
			}
			s.buckets[n].setLimit(float64(set[n].Hard))
		}
	}
	if ls.scopes[id] = s; set.Empty() {
		delete(ls.scopes, id)
	}
}

// refreshScope is refresh for the apps of a scope.
func (ls *Limiters) refreshScope(id Scope) {
	for app := range ls.appsIn(id, &ls.config) {
		if l, ok := ls.byApp.Load(app); ok {
			ls.refresh(l.(*Limiter))
		}
	}
}

// refresh brings a Limiter up to date. ls.mu is held.
func (ls *Limiters) refresh(l *Limiter) {
	l.defaultSize.Store(int64(ls.config.MessageSizes[l.app]))
	l.account = AccountScope(ls.config.Account(l.app))
	var v *view
	for _, id := range []Scope{AppScope(l.app), l.account} {
		s := ls.scopes[id]
		if s == nil {
			continue
		}
		if v == nil {
			v = &view{}
		}
		v.add(s)
		if n, ok := ls.exhausted[id]; ok && s.limits[n].Hard > 0 {
			v.exhausted = &Refusal{Name: n, Scope: id, Hard: s.limits[n].Hard}
		}
	}
	l.view.Store(v)
}

// Apps yields the apps of a scope.
func (ls *Limiters) Apps(id Scope) iter.Seq[string] {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.appsIn(id, &ls.config)
}

func (ls *Limiters) appsIn(id Scope, c *Config) iter.Seq[string] {
	if app, ok := id.App(); ok {
		return slices.Values([]string{app})
	}
	if c.AppsOf != nil {
		return c.AppsOf(id.ID())
	}
	accountOf := c.Account
	return func(yield func(string) bool) {
		ls.byApp.Range(func(app, _ any) bool { return accountOf(app.(string)) != id.ID() || yield(app.(string)) })
	}
}

// scope returns nil for a scope without limits.
func (ls *Limiters) scope(id Scope) *scope {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.scopes[id]
}

// scopesWith returns the scopes that have one of some limits, in order.
func (ls *Limiters) scopesWith(names ...Name) (list []*scope) {
	ls.mu.Lock()
	for _, n := range names {
		list = slices.AppendSeq(list, maps.Values(ls.byName[n]))
	}
	ls.mu.Unlock()
	slices.SortFunc(list, func(a, b *scope) int { return cmp.Compare(a.id, b.id) })
	return slices.Compact(list)
}

// ScopesWith returns the scopes that have one of some limits, in any order. A scope appears once for each of them.
func (ls *Limiters) ScopesWith(names ...Name) (list []Scope) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, n := range names {
		list = slices.AppendSeq(list, maps.Keys(ls.byName[n]))
	}
	return list
}

// Scopes returns all scopes that have limits, in order.
func (ls *Limiters) Scopes() []Scope {
	ls.mu.Lock()
	list := slices.Collect(maps.Keys(ls.scopes))
	ls.mu.Unlock()
	slices.Sort(list)
	return list
}

// Count returns the number of scopes with limits.
func (ls *Limiters) Count() int {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return len(ls.scopes)
}

// CountWith returns the number of scopes that have a limit.
func (ls *Limiters) CountWith(n Name) int {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return len(ls.byName[n])
}

// Any reports whether anything is limited.
func (ls *Limiters) Any() bool { return ls.limited.Load() }

// Revision changes whenever a limit may have changed for an app that has been passed to Of.
func (ls *Limiters) Revision(n Name) uint64 {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.revisions[n]
}

// Since returns a version of the table of limits in which a scope had its current limits.
func (ls *Limiters) Since(id Scope) uint64 {
	if s := ls.scope(id); s != nil {
		return s.since
	}
	return 0
}

// Limits returns the limits of a scope, which may be empty.
func (ls *Limiters) Limits(id Scope) Set {
	if s := ls.scope(id); s != nil {
		return s.limits
	}
	return Set{}
}

// Limit returns one limit of a scope, which is zero if it has none.
func (ls *Limiters) Limit(k Key) Limit {
	if s := ls.scope(k.Scope); s != nil {
		return s.limits[k.Name]
	}
	return Limit{}
}

// Restricts reports whether an app has a hard limit n on what it has open, or any threshold for the rate at which it opens that.
func (ls *Limiters) Restricts(n, rate Name, app string) bool {
	if !ls.limited.Load() {
		return false
	}
	v := ls.Of(app).view.Load()
	return v != nil && (v.atOnce[n] || v.rates[rate])
}

// Account returns the scope of an app's account.
func (ls *Limiters) Account(app string) Scope { return AccountScope(ls.AccountID(app)) }

// AccountID returns the ID of an app's account.
func (ls *Limiters) AccountID(app string) string {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.config.Account(app)
}
