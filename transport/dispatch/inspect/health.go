package inspect

import (
	"context"
	"slices"
	"time"

	"innkeeper/transport/dispatch"
)

// The states of a rule.
const (
	stateDisabled = "disabled"
	stateUnknown  = "unknown" // no node that delivers the rule responded
	stateHealthy  = "healthy"
	stateDegraded = "degraded" // some channels are parked
	stateFailing  = "failing"
	statePaused   = "paused"
)

var bySeverity = []string{stateUnknown, stateHealthy, stateDegraded, stateFailing, statePaused}

// health summarizes a rule over all nodes.
type health struct {
	State          string    `json:"state"`
	LagSeconds     float64   `json:"lag_seconds"`
	ParkedChannels int       `json:"parked_channels"`
	ParkedEvents   int       `json:"parked_events"`
	Requests       uint64    `json:"requests"`
	Failures       uint64    `json:"failures"`
	LastError      string    `json:"last_error,omitempty"`
	LastErrorTime  time.Time `json:"last_error_time,omitzero"`
	Unsigned       bool      `json:"unsigned,omitempty"`
}

func stateOf(s *dispatch.RuleStatus) string {
	switch {
	case s.Paused:
		return statePaused
	case s.Failing || s.ParkedFull:
		return stateFailing
	case s.ParkedChannels > 0:
		return stateDegraded
	}
	return stateHealthy
}

func (h *health) add(s *dispatch.RuleStatus) {
	if state := stateOf(s); slices.Index(bySeverity, state) > slices.Index(bySeverity, h.State) {
		h.State = state
	}
	h.LagSeconds = max(h.LagSeconds, s.LagSeconds)
	h.ParkedChannels += s.ParkedChannels
	h.ParkedEvents += s.ParkedEvents
	h.Requests += s.Attempts
	h.Failures += s.Failures
	if s.LastError != "" && !s.ErrorTime.Before(h.LastErrorTime) {
		h.LastError, h.LastErrorTime = s.LastError, s.ErrorTime
	}
}

// addHealth adds the field health to rules as the control API shows them.
func (s *Service) addHealth(ctx context.Context, app string, rules ...map[string]any) {
	if len(rules) == 0 {
		return
	}
	responses, _ := s.askAll(ctx, request{Op: opStatus, App: app})
	for _, rule := range rules {
		id, _ := rule["id"].(string)
		h := health{State: stateUnknown, Unsigned: s.unsigned(app, id)}
		for _, r := range responses {
			for i := range r.Rules {
				if r.Rules[i].Rule == id {
					h.add(&r.Rules[i])
				}
			}
		}
		if rule["enabled"] == false {
			h.State = stateDisabled
		}
		rule["health"] = h
	}
}

func (s *Service) unsigned(app, id string) bool {
	p := s.probe(app, id)
	return p != nil && p.Rule.Unsigned()
}
