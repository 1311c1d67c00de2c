package remote

import (
	"context"
	"errors"
	"iter"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/archive"
)

// Plan says what Fetch is to do.
type Plan struct {
	First, Last uint64         // hashes of the channels
	Until       archive.Serial // what is behind it comes by itself
	Whole       archive.Serial // the source has everything behind it, so that what it lacks there was never acknowledged
	// Entry gives a publish as it is written here, and Keep the bounds of its channel. false: the channel has none here any more. What is left
	// of it is copied with the bounds that it has there, and nothing is removed, since such a channel may get new bounds.
	Entry func(archive.Channel, archive.Serial, []byte) (archive.Entry, error)
	Keep  func(archive.Channel) (archive.Keep, bool)
	// Found, if set, is called before Keep, with the bounds that the channel has at the source. They are zero if they are unknown.
	Found func(archive.Channel, archive.Keep)
	// Admit, if set, is called before anything is copied, with an estimate of how much the archive will grow. An error ends the fetch.
	Admit func(bytes int64) error
	Pause func(ctx context.Context, bytes int) error // bounds the bandwidth
	Done  func(channels, bytes int64)                // progress
	// Merge makes Fetch a set union: it removes nothing, ignores Whole, and does not look beyond the source's last publish in a channel.
	Merge bool
	// Disputed, if set, is called after a channel has been written, if there are publishes that only one side had.
	Disputed func(archive.Channel, archive.Keep, Dispute) error
}

// Dispute lists the publishes of a channel that only one of two archives had.
type Dispute struct {
	Copied []archive.Serial // copied from the source by a merge, in order
	Kept   []archive.Serial // kept here although the source lacks them
}

// Fetch copies what another archive has up to Plan.Until, and removes what that one does not have behind Plan.Whole. It ends with ctx.
func Fetch(ctx context.Context, into *archive.Store, from Source, p Plan) error {
	differ, err := differing(ctx, into, from, p.First, p.Last)
	if err != nil {
		return err
	}
	if p.Admit != nil {
		var growth int64
		for _, c := range differ {
			growth += c.growth
		}
		if err := p.Admit(growth); err != nil {
			return err
		}
	}
	for _, c := range differ {
		if p.Merge && c.theirs.Count == 0 {
			continue
		}
		if p.Found != nil {
			p.Found(c.Channel, c.theirs.Keep)
		}
		keep, ok := p.Keep(c.Channel)
		plan := p
		if !ok {
			if keep = c.theirs.Keep; keep == (archive.Keep{}) {
				continue // the source has nothing of it
			}
			plan.Whole = archive.Serial{Ms: 1<<63 - 1}
		}
		bytes, err := fetchChannel(ctx, into, from, c, keep, &plan)
		if err != nil {
			return err
		}
		if p.Done != nil {
			p.Done(1, bytes)
		}
	}
	return ctx.Err()
}

// difference is a channel of which two archives do not have the same.
type difference struct {
	archive.Channel
	theirs archive.Usage // of the other one
	same   bool          // as for what is kept
	growth int64         // how many more bytes the other one has
}

// differing lists the channels of which two archives do not have the same, those that only one of them has included.
func differing(ctx context.Context, into *archive.Store, from Source, first, last uint64) (list []difference, err error) {
	var failed error
	next, stop := iter.Pull2(func(yield func(archive.Channel, archive.Usage) bool) {
		failed = into.Channels(first, last, archive.Channel{}, yield)
	})
	mine, has, more := next()
	err = from.Channels(first, last, archive.Channel{}, func(c archive.Channel, u archive.Usage) bool {
		for ; more && mine.Compare(c) < 0; mine, has, more = next() {
			list = append(list, difference{Channel: mine})
		}
		if !more || mine != c {
			list = append(list, difference{Channel: c, theirs: u, growth: u.Bytes})
			return ctx.Err() == nil
		}
		same := has.Count == u.Count && has.Bytes == u.Bytes && has.Digest == u.Digest
		if !same || has.LacksProgress(&u) || has.Trimmed.Less(u.Trimmed) {
			list = append(list, difference{c, u, same, max(u.Bytes-has.Bytes, 0)})
		}
		mine, has, more = next()
		return ctx.Err() == nil
	})
	for ; more && err == nil && ctx.Err() == nil; mine, _, more = next() {
		list = append(list, difference{Channel: mine})
	}
	stop()
	return list, errors.Join(err, failed)
}

// fetchChannel compares a channel piece by piece, so that only pieces that differ are transferred.
func fetchChannel(ctx context.Context, into *archive.Store, from Source, d difference, keep archive.Keep, p *Plan) (total int64, err error) {
	var pieces []archive.Range
	if !d.same {
		pieces, err = differingPieces(ctx, into, from, d.Channel, p)
	}
	t := transfer{ctx: ctx, plan: p, into: into, channel: d.Channel, keep: keep, theirs: d.theirs}
	if err == nil {
		t.theirs.Hidden, _, err = into.Hidden(d.Channel, d.theirs)
	}
	for i := 0; i < len(pieces) && err == nil; i++ {
		err = t.piece(from, pieces[i])
	}
	t.batch = append(t.batch, archive.Entry{At: d.theirs.Trimmed, Trimmed: true})
	if err == nil {
		err = t.flush()
	}
	if len(t.dispute.Copied)+len(t.dispute.Kept) > 0 && p.Disputed != nil { // also after a failure: the next attempt does not copy the same publishes again
		err = errors.Join(err, p.Disputed(d.Channel, keep, t.dispute))
	}
	return t.total, err
}

func differingPieces(ctx context.Context, into *archive.Store, from Source, c archive.Channel, p *Plan) (pieces []archive.Range, err error) {
	rest := archive.Range{Until: p.Until}
	var failed error
	compare := func(theirs archive.Digest) bool {
		piece := archive.Range{After: rest.After, Until: theirs.Last}
		rest.After = theirs.Last
		var mine archive.Digest
		if mine, failed = into.Digest(c, piece); failed == nil && mine != theirs {
			pieces = append(pieces, piece)
		}
		return failed == nil && ctx.Err() == nil
	}
	err = from.Digests(c, rest, compare)
	if err := errors.Join(err, failed, ctx.Err()); err != nil {
		return nil, err
	}
	if p.Merge {
		return pieces, nil
	}
	mine, err := into.Digest(c, rest) // behind all that the other one has
	if mine.Count > 0 {
		pieces = append(pieces, rest)
	}
	return pieces, err
}

// transfer brings one channel in line.
type transfer struct {
	ctx     context.Context
	plan    *Plan
	into    *archive.Store
	channel archive.Channel
	keep    archive.Keep
	theirs  archive.Usage // its Sent is part of every write, because it keeps undelivered publishes from being trimmed

	batch []archive.Entry
	bytes int // in batch
	total int64

	dispute Dispute
}

// batchBytes is how much is written at a time.
const batchBytes = 1 << 20

// piece transfers what is missing in a part of the channel, and removes what the other one lacks.
func (t *transfer) piece(from Source, r archive.Range) error {
	extra := map[archive.Serial]int{}
	if err := t.into.Read(t.channel, r, func(at archive.Serial, data []byte) bool { extra[at] = len(data); return true }); err != nil {
		return err
	}
	var failed error
	err := from.Read(t.channel, r, func(at archive.Serial, data []byte) bool {
		size, has := extra[at]
		delete(extra, at)
		if has && size == len(data) {
			return true
		}
		var e archive.Entry
		if e, failed = t.plan.Entry(t.channel, at, append([]byte(nil), data...)); failed == nil {
			if t.plan.Merge && !has && e.Data != nil {
				t.dispute.Copied = append(t.dispute.Copied, at)
			}
			e.Hidden, e.Interim = t.theirs.Hides(at), t.theirs.Interim.Contains(at)
			t.batch = append(t.batch, e)
			if t.bytes += len(data); t.bytes >= batchBytes {
				failed = t.flush()
			}
		}
		return failed == nil
	})
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	for at := range extra {
		if !t.plan.Merge && t.plan.Whole.Less(at) {
			t.batch = append(t.batch, archive.Entry{At: at})
		} else if t.plan.Disputed != nil {
			t.dispute.Kept = append(t.dispute.Kept, at)
		}
	}
	return nil
}

func (t *transfer) flush() error {
	if len(t.batch) == 0 {
		return nil
	}
	t.batch = append(t.batch, archive.Entry{At: t.theirs.Sent, Sent: true})
	t.batch = append(t.batch, t.theirs.Ahead.Entries()...)
	done := make(chan error, 1)
	for {
		err := t.into.Write(t.channel, t.keep, t.batch, func(err error) { done <- err })
		if err == nil {
			break
		}
		if !errors.Is(err, archive.ErrBusy) {
			return err
		}
		if !sleep.For(t.ctx, 10*time.Millisecond) {
			return t.ctx.Err()
		}
	}
	err := <-done
	if err == nil {
		t.total += int64(t.bytes)
		if t.plan.Pause != nil {
			err = t.plan.Pause(t.ctx, t.bytes)
		}
	}
	t.batch, t.bytes = nil, 0
	return err
}
