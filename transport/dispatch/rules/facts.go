package rules

import (
	"encoding/json"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
)

// App is what the configuration says about one app.
type App struct {
	ID          string
	Origin      Origin
	Incarnation int
	Rules       []Definition
	Webhooks    []Webhook
	// EventSettings is the part of the app's entry in the file that its event rules need, or nil if it has no such rules. It contains secrets.
	EventSettings json.RawMessage
}

// Origin says whether and where an app is defined.
type Origin int

// The origins of an app.
const (
	Absent   Origin = iota // it neither exists nor has data
	InLog                  // it was created at run time
	InFile                 // the configuration file has it
	Removed                // it has left the file, and its data is kept
	Unlisted               // its data is kept, and the file has no apps at all; such a file removes none
)

// Definition is a rule or a hook. If it is invalid, it has a Reason, and selects at least the channels that it would if it were valid.
type Definition struct {
	dispatch.Rule
	Disabled bool
	// HoldsUntil is when the messages of a disabled rule stop waiting for it, in cluster time. It is zero if none wait.
	HoldsUntil time.Time
}

// Webhook is a Pusher webhook.
type Webhook struct {
	// Prefix starts the IDs of its rules, unless it continues an earlier webhook.
	Prefix string
	// URLDigest, Filter and Events recognize it after a change of the settings.
	URLDigest, Filter, Events string
	// Rules has one rule for each source that it needs. Their IDs lack the prefix.
	Rules []dispatch.Rule
}

// Phase is how much of the partition log a node has applied.
type Phase int

// The phases, in order.
const (
	Starting   Phase = iota // it may lack what was committed before it started
	CatchingUp              // it has just applied that; each app is decided once in this phase
	CaughtUp
)

// Facts is everything that Decide knows about one app.
type Facts struct {
	App App
	// Changed is set if the configuration has been read again since the previous decision.
	Changed bool
	// Memory and Local are those of the previous plan.
	Memory Memory
	Local  Local
	// Remembered is the app that Local.Settings describes. It is needed only if the app has been removed.
	Remembered App
	// Undelivered is set if Draining rules have run for their time, and events wait for them or are still to come.
	Undelivered bool

	// The app's rows in the partition log. A missing row is the zero value.
	Starts, Identities tables.Row
	// Cursors has the position of the app's event rules by ID, or 0 for a rule with parked events. It is needed only in the phase CatchingUp,
	// and with Remembered.
	Cursors map[string]uint64

	Phase Phase
	Leads bool
	// Settled is set if the cluster's clock has settled, the writes of earlier plans have ended, and App includes every change that was
	// committed before the two rows.
	Settled bool

	BootedMs        int64  // when this node started, in cluster time
	SeqAtBoot       uint64 // separates the app's events before that from later ones; needed only for webhooks, until the phase CaughtUp
	LastSeq         uint64 // of the partition log
	FileCommittedMs int64  // when the file in effect was committed, in cluster time, or 0; needed only if Settled

	SetBack      SetBackFact
	FloorMs      int64 // this process assigns no serial with a lower Unix time
	AheadUntilMs int64 // follows all serials that were ever ahead of the clock, or 0
}

// Now is one instant on three clocks.
type Now struct {
	Local    time.Time // this machine's
	Cluster  time.Time // see clock.Clock.Now
	Earliest time.Time // see clock.Clock.Earliest
}

// Plan is what a node has to do for one app.
type Plan struct {
	// Rules are for the engines, which may delete the progress of all others.
	Rules []dispatch.Rule
	// Local is for the data directory. If Durable is set, it must be on the disk before an engine has Rules.
	Local   Local
	Durable bool
	// Log has conditional writes to the partition log. Only Settled facts cause any.
	Log []Write
	// Unsettled asks for another decision with Settled facts.
	Unsettled bool
	// Next is when to decide again, by the local clock, or zero.
	Next   time.Time
	Memory Memory
}

// Write replaces a row that has a version. Without a value, it removes the row.
type Write struct {
	tables.Put
	Version uint64
}

// Local is what a node keeps about an app in its data directory.
type Local struct {
	// FirstServed has this machine's Unix time in ms at which it began to serve each message or presence rule of the file, by startName. A node
	// acknowledges publishes for a new rule before the partition log has its start, so only this record survives every crash. The time is 0
	// once the log has the start.
	FirstServed map[string]int64
	// Settings lets a node that starts without the app deliver its last events. It may be nil.
	Settings *StoredSettings
}

// StoredSettings is the stored form of App.EventSettings.
type StoredSettings struct {
	// Incarnation keeps the events of a later app with the same ID from these targets.
	Incarnation int             `json:"incarnation"`
	Apps        json.RawMessage `json:"apps"`
}

// Memory is what one decision passes to the next one in the same process. The zero value is that of an app that has not been decided yet.
type Memory struct {
	rules    []dispatch.Rule // of the previous plan
	starts   startMemory
	webhooks webhookMemory
	removal  removalMemory
}
