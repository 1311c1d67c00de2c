package budget

import (
	"maps"
	"sync"
	"time"

	"innkeeper/actor/std/tokenbucket"
	"innkeeper/channel/frame"
	"innkeeper/transport/limits"
)

const (
	// Each class of writes can exceed a limit by overdraftShare of it in each overdraftPeriod, and by at least minOverdraft on each node.
	overdraftShare  = 1.0 / 8
	minOverdraft    = 256 << 10
	overdraftPeriod = 2 * time.Minute
	// jobWriteOverhead estimates the memory of a write apart from its messages.
	jobWriteOverhead = 512
	// maxNoticeBytes is enough for the message that reports a question as failed, cancelled or interrupted.
	maxNoticeBytes = 1 << 10
)

// writeClass selects an overdraft. Each class has its own, so that drafts cannot block replies, and neither can block acknowledgments.
type writeClass uint8

const (
	classReceipt  writeClass = iota // has no message, or ends a question with a short one
	classReply                      // ends a question with a longer message
	classProgress                   // a part of a draft, or job.publish
)

// jobWrite is what the budget needs to know about a publish with a receipt.
type jobWrite struct {
	class writeClass
	bytes int
}

func jobWriteOf(p *frame.Publish) jobWrite {
	switch bytes, role := frame.Size(p.Messages), p.Receipt.Role; {
	case len(p.Messages) > 0 && (role == frame.RoleDraft || !role.HasPosition()):
		return jobWrite{classProgress, bytes}
	case bytes > maxNoticeBytes:
		return jobWrite{classReply, bytes}
	default:
		return jobWrite{classReceipt, bytes}
	}
}

// overdrafts are the token buckets with which jobs finish their questions after a retainedBytes limit is reached. They do not depend on how
// far the limit is exceeded, because it may just have been lowered. The zero value is ready for use.
type overdrafts struct {
	mu      sync.Mutex
	buckets map[overdraftKey]*overdraft
}

type overdraftKey struct {
	scope limits.Scope
	class writeClass
}

type overdraft struct {
	tokenbucket.Bucket
	created time.Time
	repaid  time.Time // the bucket is full again by then
}

// take reports whether a write fits in the overdraft of a scope, and charges it if so. limit is this node's part of the scope's limit.
func (o *overdrafts) take(now time.Time, scope limits.Scope, limit float64, w jobWrite) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.buckets == nil {
		o.buckets = map[overdraftKey]*overdraft{}
	}
	key := overdraftKey{scope, w.class}
	if o.buckets[key] == nil {
		o.buckets[key] = &overdraft{created: now}
	}
	b, size, cost := o.buckets[key], max(limit*overdraftShare, minOverdraft), w.bytes+jobWriteOverhead
	_, ok := b.Take(now.Sub(b.created), cost, size/overdraftPeriod.Seconds(), size)
	if ok { // a full bucket also grants a write that is larger than itself
		b.repaid = now.Add(time.Duration(max(1, float64(cost)/size) * float64(overdraftPeriod)))
	}
	return ok
}

// prune drops the buckets that are full.
func (o *overdrafts) prune(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.buckets, func(_ overdraftKey, b *overdraft) bool { return now.After(b.repaid) })
}
