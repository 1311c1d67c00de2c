// Package tokenbucket implements a token bucket without a clock or a lock, so that state machines can use it.
package tokenbucket

import "time"

// Bucket is full when it is the zero value. The caller passes its rate and size to each call, so they can change at any time.
type Bucket struct {
	spent float64       // tokens that are missing
	at    time.Duration // when spent was last updated
}

// Take removes n tokens if they are available, and otherwise returns how long it takes until they are. A full bucket grants any n, so that a
// request larger than size is delayed but not impossible. now may come from any monotonic clock.
func (b *Bucket) Take(now time.Duration, n int, rate, size float64) (wait time.Duration, ok bool) {
	if now > b.at {
		b.spent = max(b.spent-rate*(now-b.at).Seconds(), 0)
		b.at = now
	}
	if b.spent > 0 && b.spent+float64(n) > size {
		missing := b.spent + min(float64(n), size) - size
		if rate <= 0 {
			return time.Second, false
		}
		return time.Duration(missing / rate * float64(time.Second)), false
	}
	b.spent += float64(n)
	return 0, true
}

// Refund returns n tokens that were taken but not used.
func (b *Bucket) Refund(n int) { b.spent = max(b.spent-float64(n), 0) }

// Size returns the size to pass to Take. A request with priority can overdraw the bucket by its size. Others are refused until that is repaid,
// so they cannot starve it, and the rate still holds for all together.
func Size(size float64, priority bool) float64 {
	if priority {
		return 2 * size
	}
	return size
}
