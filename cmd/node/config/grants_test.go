package config

import (
	"strings"
	"testing"
)

func TestMistakesThatWouldGrantMoreAreRefused(t *testing.T) {
	const key = "keys: [{key: a.b:c}]"
	for text, want := range map[string]string{
		"apps: [{id: a, keys: [{key: a.b:c, capability: }]}]":                        "apps[0].keys[0].capability: has no value",
		"apps: [{id: a, " + key + ", limits: {connections: 0}}]":                     "limits[connections]: is 0",
		"apps: [{id: a, " + key + ", limits: {channels: {soft: 5, hard: '0'}}}]":     "hard: is 0",
		"apps: [{id: a, " + key + "}]\nlimits: {plans: {free: {monthlyBytes: 0KB}}}": "is 0",
		"apps: [{id: a, " + key + "}]\nlimits: {new_apps: {channels: {hard: 0}}}":    "channels.hard: is 0",
	} {
		_, _, err := LoadWarned(write(t, text), nil, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestEmptyCapabilityGrantsNothing(t *testing.T) {
	cfg, _, err := LoadWarned(write(t, "apps: [{id: a, keys: [{key: a.b:c, capability: {}}]}]"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	applied, problems := DecodeApps([]any{Record(cfg.Apps[0])})
	if len(problems) > 0 || len(cfg.Apps[0].Keys[0].Capability)+len(applied[0].Keys[0].Capability) > 0 {
		t.Errorf("the key may do %v, and once applied: %+v, %v", cfg.Apps[0].Keys[0].Capability, applied, problems)
	}
}

func TestOwnSoftLimitKeepsTheHardLimitOfADeclaredPlan(t *testing.T) {
	const text = "apps: [{id: a, keys: [{key: a.b:c}], plan: free, limits: {connections: {soft: 5}}}]\nlimits: {plans: {free: {connections: 10}}}"
	cfg, _, err := LoadWarned(write(t, text), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := cfg.Apps[0].Limits["connections"]; got != (Thresholds{Soft: 5, Hard: 10}) {
		t.Errorf("the limit is %+v", got)
	}
}
