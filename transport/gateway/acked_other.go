//go:build !linux

package gateway

import (
	"context"
	"time"
)

// Acknowledged is not known here: a client that vanishes silently counts until the kernel gives its connection up.
func Acknowledged(context.Context) func(within time.Duration) bool { return nil }
