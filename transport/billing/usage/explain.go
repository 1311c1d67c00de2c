package usage

import (
	"cmp"

	"innkeeper/transport/billing/meter"
)

// Explanation says which channels were open when a peak was first reached.
type Explanation struct {
	// Exact is false if the counts of the prefixes are lower bounds, because there were too many prefixes.
	Exact bool `json:"exact"`
	// Parts add up to the peak.
	Parts []Part `json:"parts"`
	// Remedy says how to lower the peak, according to the state of most of its channels.
	Remedy string `json:"remedy"`
}

// Part is a group of the channels of a peak.
type Part struct {
	App        string `json:"app,omitempty"`    // "" for the remaining apps of an account
	Prefix     string `json:"prefix,omitempty"` // "" for the remaining channels
	Channels   int64  `json:"channels"`
	Occupied   int64  `json:"occupied"`
	Unoccupied int64  `json:"unoccupied"`
}

const (
	unoccupiedRemedy = "Most of these channels had no subscriber. A channel stays open for channels.idle_close after its last use. " +
		"Publish only to occupied channels, or spread a burst over more time than that."
	occupiedRemedy = "Most of these channels had subscribers. Detach clients from channels that they no longer show, or combine several topics in one channel."
)

// The values of Gauge.Unexplained.
const (
	NotRecorded = "Its channels were not recorded, because it was not the peak of its hour, or the release of that time did not record them."
	discarded   = "The record of its channels was discarded, because the cluster had too many apps and prefixes to keep all of them."
)

// explain converts the composition of an account, or of the given app.
func explain(c meter.Composition, app string) *Explanation {
	e := &Explanation{Exact: c.Exact, Remedy: occupiedRemedy}
	var occupied, unoccupied int64
	for _, p := range c.Parts {
		part := Part{cmp.Or(p.App, app), p.Prefix, p.Channels, p.Occupied, p.Channels - p.Occupied}
		e.Parts, occupied, unoccupied = append(e.Parts, part), occupied+part.Occupied, unoccupied+part.Unoccupied
	}
	if unoccupied > occupied {
		e.Remedy = unoccupiedRemedy
	}
	return e
}
