package dispatch

import (
	"context"
	"testing"
)

func TestRegionEventsReachOnlyTheMetachannel(t *testing.T) {
	feed := Rule{Source: SourceChannelLifecycle, Deliver: func(context.Context, []Event) error { return nil }}
	for _, kind := range []Kind{RegionActive, RegionInactive} {
		e := &Event{App: "app", Channel: "room", Kind: kind, User: "eu"}
		if !feed.Matches(e) {
			t.Errorf("the metachannel does not get %v", kind)
		}
		for _, source := range sources {
			if rule := (Rule{App: "app", Source: source, URL: "http://backend"}); rule.Matches(e) {
				t.Errorf("a webhook with the source %s gets %v", source, kind)
			}
		}
	}
}
