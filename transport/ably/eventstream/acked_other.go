//go:build !linux

package eventstream

import (
	"context"
	"time"
)

// acknowledged is not known here: a client that vanishes silently counts until the kernel gives its connection up.
func acknowledged(context.Context) func(within time.Duration) bool { return nil }
