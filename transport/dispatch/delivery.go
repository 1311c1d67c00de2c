package dispatch

// DeliveryState says how far a rule is with one event.
type DeliveryState string

// The states of a delivery.
const (
	DeliveryDone       DeliveryState = "delivered"
	DeliveryPassed     DeliveryState = "delivered_or_skipped" // the rule has skipped this or a later event, or has restarted since
	DeliveryWaiting    DeliveryState = "waiting"
	DeliveryParked     DeliveryState = "parked"
	DeliveryBeforeRule DeliveryState = "before_rule" // the rule was created or enabled after the event
	DeliveryNoEvent    DeliveryState = "no_event"    // the rule selects none of the channel's retained events
	DeliveryUnknown    DeliveryState = "unknown"

	// These describe a rule that has no queue of events. Nodes do not exchange them.
	DeliveryDisabled   DeliveryState = "disabled"
	DeliveryInvalid    DeliveryState = "invalid"     // the rule cannot run
	DeliveryNotTracked DeliveryState = "not_tracked" // the rule is for messages, presence or occupancy
)

// Delivery describes the latest event of a channel that a rule selects. Viewers may read it, so it names no user and has no request body.
// Nodes exchange it, so its fields keep their names.
type Delivery struct {
	Rule   string        `json:"rule"`
	State  DeliveryState `json:"state"`
	Seq    uint64        `json:"seq,omitempty"`
	Type   string        `json:"type,omitempty"`
	TimeMs int64         `json:"time_ms,omitempty"`

	// These explain an event that is waiting or parked.
	RuleDetail    string `json:"rule_detail,omitempty"` // of a rule that is not healthy
	LastError     string `json:"last_error,omitempty"`  // the channel's if it is parked, and otherwise the rule's
	NextAttemptMs int64  `json:"next_attempt_ms,omitempty"`
}
