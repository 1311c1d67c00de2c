package server

import (
	"log/slog"
	"testing"
	"time"

	"innkeeper/channel"
)

func TestNativeSettingsTakePrecedence(t *testing.T) {
	s := New(Config{Logger: slog.New(slog.DiscardHandler)})
	defer s.Close()
	s.Update([]Definition{{ID: "demo", Disabled: true, Section: map[string]any{ // a disabled app needs no gateway
		"channel": map[string]any{"vacated_event_delay": "40s", "without_namespace": map[string]any{"presence": true}},
	}}})
	native := channel.Settings{VacateDelay: 5 * time.Second, MembersMax: 200}
	if got := s.ChannelSettings("demo", "room", native); got.VacateDelay != 40*time.Second || got.MembersMax != 0 {
		t.Errorf("with the node's defaults: got %+v", got)
	}
	native.VacateDelaySet, native.MembersMaxSet = true, true
	if got := s.ChannelSettings("demo", "room", native); got != native {
		t.Errorf("with a namespace's values: got %+v, want %+v", got, native)
	}
}
