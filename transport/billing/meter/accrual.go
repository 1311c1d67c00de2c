package meter

// accrual advances the series through time. It passes the intervals that end to the intervalWriter, and marks changed series for the
// stateWriter. It knows neither reports nor storage formats.
type accrual struct {
	state     *stateWriter
	intervals *intervalWriter

	round uint64 // counts the samples
	nowMs int64  // of this round, or of the last one
	// previousMs is the time of the previous round, up to which a dormant series had nothing open. After a gap, it is nowMs.
	previousMs int64
	// floorMs is the start of the running minute. Earlier minutes may be final.
	floorMs int64
	// latestMs is the latest time that any series has reached.
	latestMs int64

	awake   []*series                      // those that are not dormant
	due     map[int64]map[*series]struct{} // dormant series by series.dueMs
	peaked  []*series                      // those that have reached the peak of their hour in this round
	regions map[string]struct{}
}

// begin starts a round.
func (ac *accrual) begin(nowMs int64) {
	ac.round++
	clear(ac.peaked)
	ac.peaked = ac.peaked[:0]
	if nowMs < ac.floorMs && nowMs > ac.floorMs-maxClockStepMs {
		nowMs = ac.floorMs
	}
	ac.previousMs = ac.nowMs
	if nowMs-ac.previousMs > gapMax || nowMs < ac.previousMs {
		ac.previousMs = nowMs
	}
	ac.nowMs, ac.floorMs, ac.latestMs = nowMs, Minute.Start(nowMs), max(ac.latestMs, nowMs)
}

// series returns a series that takes part in this round. It creates or wakes the series if necessary.
func (ac *accrual) series(name string) *series {
	if s := ac.state.find(name); s != nil {
		ac.wake(s, ac.previousMs)
		return s
	}
	return ac.seriesFrom(ac.nowMs, name)
}

// seriesFrom is series for one that had nothing open until atMs.
func (ac *accrual) seriesFrom(atMs int64, name string) *series {
	s := ac.state.find(name)
	if s != nil {
		ac.wake(s, atMs)
		return s
	}
	s = newSeries(atMs)
	s.fresh = true
	ac.adopt(name, s)
	return s
}

// record closes the intervals of a series that have ended, and adds a sample.
func (ac *accrual) record(s *series, now Now) {
	s.round = ac.round
	at, changed := max(ac.nowMs, s.atMs), now != s.last || now != (Now{})
	if at/minuteMs != s.atMs/minuteMs {
		ac.close(s, s.pass(at, nil))
	}
	if now.Channels > max(s.now[Minute].Channels.Peak, s.now[Hour].Channels.Peak) {
		ac.peaked = append(ac.peaked, s)
	}
	if extreme := s.sample(at, now); changed || extreme {
		s.touch(extreme, peaksRow)
	}
}

// close queues the rows of intervals that have ended. Their periods are not final before the series is committed without them.
func (ac *accrual) close(s *series, done []closed) {
	active := false
	for i := range done {
		if done[i].row.Active() {
			active = true
			ac.intervals.ended(s.name, &done[i])
		}
	}
	s.rewrite(active)
	s.chunk.log.closed = true
	if active {
		s.chunk.require()
	}
}
