package history

import (
	"slices"
	"sort"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Recover merges the results of ReadRecent and ReadStream with what was inherited from the previous owner, so that retries are
// recognized and the stream continues. It must precede all other changes. stored is nil if the stream was not read.
func (l *Log) Recover(env *Env, recent []*frame.Delivery, stored *StoredStream, write func(Write)) {
	inherited := l.stream()
	now := serial.At(env.UnixMs, 0) // everything on disk is older
	l.last = serial.Max(l.last, now)
	if len(recent) > 0 || len(l.buf.visible()) == 0 { // otherwise it stays at the last entry: no rule or client could continue from now
		l.highWatermark = serial.Max(l.highWatermark, now)
	}
	if len(recent) > 0 {
		l.rebuild(env, env.removeRetries(env.mergeInherited(l.buf.visible(), recent, write), write), write)
	}
	l.mergeStream(inherited, stored)
}

// rebuild replaces the entries with those publishes of a list that are young enough to be retried, and replicates them.
func (l *Log) rebuild(env *Env, list []*frame.Delivery, write func(Write)) {
	last := serial.Parse(list[len(list)-1].Serial)
	l.last, l.highWatermark = serial.Max(l.last, last), serial.Max(l.highWatermark, last)
	r := &Replica{buf: buffer{persisted: !env.Persist.UntilSent}}
	hasHole := false
	for _, d := range list {
		stamp, age := serial.Parse(d.Serial), max(time.Duration(env.UnixMs-d.TimeMs)*time.Millisecond, 0)
		if e := l.buf.at(stamp); e != nil {
			age = env.Since - e.at // this node's clock may be ahead of the one that published it
		}
		switch {
		case age < env.IDRetention:
			r.add(stamp, env.Since-age, d)
		case len(r.buf.entries) > 0: // the clock has gone back, and readers would take entries with a hole for all publishes
			r.buf, hasHole = buffer{persisted: r.buf.persisted}, true
		}
	}
	if len(r.buf.entries) == 0 {
		if hasHole { // inherited entries remain, and only the disk may have those that follow
			l.expired = serial.Max(l.expired, last)
		}
		return
	}
	l.Adopt(r)
	l.Join(env.Replicas, DiskStream)
	if to := l.syncedSet(env) &^ env.disk(); to != 0 {
		for e := range l.buf.after(serial.Stamp{}) {
			write(Write{To: to, Delivery: e.Delivery})
		}
	}
}

// mergeInherited returns the inherited entries, with the publishes from disk that precede or follow them. Where both overlap, it repairs
// the disk: it writes the entries that the disk does not have, and erases publishes that only this disk received and that were retried
// under another owner.
func (env *Env) mergeInherited(inherited []entry, onDisk []*frame.Delivery, write func(Write)) []*frame.Delivery {
	if len(inherited) == 0 {
		return onDisk
	}
	n := sort.Search(len(onDisk), func(i int) bool { return !serial.Parse(onDisk[i].Serial).Less(inherited[0].stamp) })
	merged, rest, byKey := onDisk[:n:n], onDisk[n:], map[retryKey]*frame.Delivery{}
	for i := range inherited {
		d := inherited[i].delivery()
		merged, byKey[retryKeyOf(d)] = append(merged, d), d
		for id := range d.JoinedIDs {
			byKey[retryKey{d.ConnID, id}] = d
		}
	}
	delete(byKey, retryKey{})
	for len(inherited) > 0 || len(rest) > 0 {
		var at serial.Stamp
		if len(rest) > 0 {
			at = serial.Parse(rest[0].Serial)
		}
		switch {
		case len(rest) == 0 || len(inherited) > 0 && inherited[0].stamp.Less(at):
			write(Write{To: env.disk(), Delivery: inherited[0].delivery(), Backlog: true})
			inherited = inherited[1:]
			continue
		case len(inherited) > 0 && inherited[0].stamp == at:
			inherited = inherited[1:]
		case env.isRetry(byKey[retryKeyOf(rest[0])], rest[0]):
			write(Write{To: env.disk(), Delivery: rest[0], Erase: true})
		case len(inherited) == 0: // it may still be retried
			merged = append(merged, rest[0])
		default:
			env.Disk.Recovered = serial.Max(env.Disk.Recovered, at)
		}
		rest = rest[1:]
	}
	return merged
}

// removeRetries removes the first attempts of retried publishes from a list and from the disk. They exist if all nodes lost power before
// the acknowledgment, and the next owner's disk did not have the publish.
func (env *Env) removeRetries(list []*frame.Delivery, write func(Write)) []*frame.Delivery {
	later, first := make(map[retryKey]*frame.Delivery, len(list)), len(list)
	for _, d := range slices.Backward(list) {
		key := retryKeyOf(d)
		if env.isRetry(d, later[key]) {
			write(Write{To: env.disk(), Delivery: d, Erase: true})
			continue
		}
		if key != (retryKey{}) {
			later[key] = d
		}
		for id := range d.JoinedIDs {
			later[retryKey{d.ConnID, id}] = d
		}
		first--
		list[first] = d
	}
	return list[first:]
}

// retryKey identifies a publish across its retries; see entry.matches. It is zero for presence events and publishes without an ID.
type retryKey struct{ conn, id string }

func retryKeyOf(d *frame.Delivery) (r retryKey) {
	if len(d.Messages) == 0 {
		return r
	}
	if r.id = d.ID; ownID(d.ConnID, d.ID) {
		r.conn = d.ConnID
	}
	return r
}

// isRetry reports whether two publishes with the same key are attempts of one publish. That is so if the first ID was still retained when the
// second was accepted, which means that the first was never acknowledged. Either may be nil.
func (env *Env) isRetry(a, b *frame.Delivery) bool {
	if a == nil || b == nil {
		return false
	}
	first, second := serial.Parse(a.Serial), serial.Parse(b.Serial)
	if second.Less(first) {
		a, b, first, second = b, a, second, first
	}
	known := env.Retention
	if a.ConnID != "" {
		known = env.IDRetention
	}
	return second.UnixMs()-first.UnixMs() < known.Milliseconds() && PublishedWithin(a.TimeMs, b.TimeMs, known)
}
