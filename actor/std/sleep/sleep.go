// Package sleep has waits that a context can cancel.
package sleep

import (
	"context"
	"time"
)

// For waits for a duration. It returns false if ctx has ended.
func For(ctx context.Context, d time.Duration) bool { return Until(ctx, time.After(d)) }

// Until waits for the channel of a timer or a ticker. It returns false if ctx has ended.
func Until(ctx context.Context, c <-chan time.Time) bool {
	select {
	case <-c:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
