package messages

// tapChannelsMax is how many channels wait for one target at most, some 100 MB. It is far more than a target that is well ever has.
const tapChannelsMax = 200_000

// crowd bounds the channels that wait for a target.
type crowd struct {
	most int
	lost int // channels that were given up and not counted yet
}

// thin gives up the channels that have waited longest while there are too many. What they wait with is the first to expire.
func (q *tapQueue) thin() (lost []tapKey) {
	for len(q.ready) > q.most {
		key := q.ready[0]
		q.ready = q.ready[1:]
		if e := q.entries[key]; e != nil && e.queued {
			delete(q.entries, key)
			lost = append(lost, key)
		}
	}
	q.lost += len(lost)
	return lost
}

// mourn counts the channels that were given up, and has the log say so once per outage.
func (k *ruleWorker) mourn(lost int) {
	if lost == 0 {
		return
	}
	k.tally.Skip(uint64(lost))
	if !k.crowded.Swap(true) {
		k.taps.cfg.Logger.Warn("too many channels are waiting for a target; dropping the events of the longest-waiting channels",
			"app", k.rule.App, "rule", k.rule.ID, "channels_max", tapChannelsMax)
	}
}
