package load

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/sleep"
)

// Counters counts what each connection received. Each has a cache line of its own: they are written by as many
// goroutines.
type Counters []struct {
	n atomic.Int64
	_ [56]byte
}

func NewCounters(n int) Counters { return make(Counters, n) }

func (c Counters) Add(i int) { c[i].n.Add(1) }

// Least is what the slowest has.
func (c Counters) Least() int64 {
	least := c[0].n.Load()
	for i := range c {
		least = min(least, c[i].n.Load())
	}
	return least
}

func (c Counters) Total() (sum int64) {
	for i := range c {
		sum += c[i].n.Load()
	}
	return sum
}

// stallAfter is how long nothing at all may arrive before a measurement is given up.
const stallAfter = 20 * time.Second

// Await waits until every connection has received n. broken, if not nil, is asked now and then whether it is in vain.
func (c Counters) Await(ctx context.Context, n int64, broken func() error) error {
	moved, seen, looked := time.Now(), int64(-1), time.Time{}
	for c.Least() < n {
		// Looking after everybody costs more than waiting for the slowest, so it is done less often.
		if now := time.Now(); now.Sub(looked) > 50*time.Millisecond {
			looked = now
			if sum := c.Total(); sum != seen {
				moved, seen = now, sum
			}
			if now.Sub(moved) > stallAfter {
				return fmt.Errorf("nothing arrived for %v; the slowest connection has %d of %d", stallAfter, c.Least(), n)
			}
			if broken != nil {
				if err := broken(); err != nil {
					return err
				}
			}
		}
		if !sleep.For(ctx, 500*time.Microsecond) {
			return fmt.Errorf("the slowest connection has %d of %d: %w", c.Least(), n, ctx.Err())
		}
	}
	return nil
}
