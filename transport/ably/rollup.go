package ably

import (
	"math"
	"strconv"
	"time"

	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

// The default and the maximum of appendRollupWindow, as in Ably.
const (
	defaultRollupMs = 40
	maxRollupMs     = 500
)

// rollupParam is the parameter appendRollupWindow, in a form that adds nothing to the size of a handler.
type rollupParam struct {
	ms     uint16
	chosen bool
}

// parseRollup reads appendRollupWindow. A number outside the range selects the nearest bound.
func parseRollup(text string) (rollupParam, *errcode.Error) {
	if text == "" {
		return rollupParam{ms: defaultRollupMs}, nil
	}
	ms, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(ms) {
		return rollupParam{}, errcode.Errorf(errcode.BadParamValue, "appendRollupWindow must be a number of milliseconds from 0 to %d, got %.40q", maxRollupMs, text)
	}
	return rollupParam{uint16(min(max(ms, 0), maxRollupMs)), true}, nil
}

func (p rollupParam) window() gateway.RollupWindow {
	return gateway.RollupWindow{Duration: time.Duration(p.ms) * time.Millisecond, Chosen: p.chosen}
}
