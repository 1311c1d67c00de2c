package limits

// Demands returns the demand for every rate since the previous call.
func (ls *Limiters) Demands() (list []Demand) {
	for _, s := range ls.scopesWith(ChannelRate, ConnectionRate, MessageRate, APIRequestRate) {
		for n, b := range s.buckets {
			if b != nil {
				list = append(list, Demand{Key{s.id, Name(n)}, b.demand(), s.limits[n].Hard})
			}
		}
	}
	ls.demanded.prune(func(b *meteredBucket) bool { return ls.bucket(b.key) != b })
	return list
}

// RecentDemands is Demands without the rates that have been unused for several calls.
func (ls *Limiters) RecentDemands() (list []Demand) {
	ls.demanded.prune(func(b *meteredBucket) bool {
		if ls.bucket(b.key) != b {
			return true
		}
		requested, idle := b.recentDemand()
		if !idle {
			list = append(list, Demand{b.key, requested, ls.Limit(b.key).Hard})
		}
		return idle
	})
	return list
}

// SetShares sets this node's part of some rates.
func (ls *Limiters) SetShares(list []Share) {
	for _, s := range list {
		if b := ls.bucket(s.Key); b != nil {
			b.setShare(s.Rate)
		}
	}
}

// bucket returns nil if a scope has no such rate.
func (ls *Limiters) bucket(k Key) *meteredBucket {
	if s := ls.scope(k.Scope); s != nil && k.Name < NumNames {
		return s.buckets[k.Name]
	}
	return nil
}

// fairShares divides a rate among nodes by max-min fairness: a node gets its demand or an equal part of the rest, whichever is less. What no
// node needs is divided equally, so the shares add up to the rate.
func fairShares(rate float64, demands []float64) []float64 {
	shares := make([]float64, len(demands))
	open := make([]int, len(demands))
	for i := range open {
		open[i] = i
	}
	left := rate
	for len(open) > 0 {
		part, next := left/float64(len(open)), open[:0:0]
		for _, i := range open {
			if demands[i] <= part {
				shares[i] = demands[i]
				left -= demands[i]
			} else {
				next = append(next, i)
			}
		}
		if len(next) == len(open) {
			for _, i := range open {
				shares[i] = part
			}
			return shares
		}
		open = next
	}
	for i := range shares {
		shares[i] += left / float64(len(shares))
	}
	return shares
}
