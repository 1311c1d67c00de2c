package events

import (
	"testing"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/dispatchtest"
)

func TestReceivers(t *testing.T) {
	dispatchtest.RunReceivers(t, dispatch.SourceChannelState, newSimulatedCluster)
}

func TestCases(t *testing.T) {
	dispatchtest.RunCases(t, dispatch.SourceChannelState, newSimulatedCluster)
}
