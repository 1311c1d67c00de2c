//go:build !linux

package main

import (
	"errors"
	"time"
)

func withSyncDelay(delay time.Duration, fn func() error) error {
	if delay > 0 {
		return errors.New("--sync-delay needs Linux")
	}
	return fn()
}
