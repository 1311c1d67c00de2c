package messages

import (
	"testing"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/dispatchtest"
)

func TestReceivers(t *testing.T) {
	dispatchtest.RunReceivers(t, dispatch.SourceChannelMessage, func(t *testing.T, rule dispatch.Rule, random func() float64) dispatchtest.Sender {
		return startOwner(t, rule, Config{Rand: random}, 0) // some rows have an outage of an hour
	})
}

func TestCases(t *testing.T) {
	dispatchtest.RunCases(t, dispatch.SourceChannelMessage, newSimulatedOwner)
}
