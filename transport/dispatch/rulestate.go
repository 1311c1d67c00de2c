package dispatch

// RuleState says what the engines do with a rule. Package rules decides it, and documents the transitions.
type RuleState int

// The states of a rule.
const (
	// Running rules deliver their events.
	Running RuleState = iota
	// Holding rules are disabled message and presence rules. They send nothing, but still select channels, so their messages wait for them.
	Holding
	// Broken rules cannot run because of Rule.Reason. Their events wait, and every call of such a hook fails.
	Broken
	// Draining rules deliver the last events of an app that has left the configuration.
	Draining
	// Kept rules do nothing, but their progress stays. They need only App, ID and Source.
	Kept
)

func (s RuleState) String() string {
	return [...]string{"running", "holding", "broken", "draining", "kept"}[s]
}

// AnyRule is the ID of a Kept rule that stands for all rules of its app, including those that this node has never seen.
const AnyRule = ""

// Start is where a message or presence rule without Rule.Since begins. The zero value is the oldest undelivered message.
type Start struct {
	Ms      int64 // the Unix time of the oldest publish that the rule may deliver
	Pending bool  // Ms is not known yet, so the rule's messages wait
	// Corrected is set if Ms replaces a start that had a date in the future. It then also applies to a rule with Rule.Since.
	Corrected bool
	// SerialMs is set if the clock had gone back when the rule began or was corrected. The rule's own serials have at least this Unix time.
	SerialMs int64
	// Added is set if the rule was added while this process ran, and while serials were ahead of the clock.
	Added bool
}

// Version returns the rule without its State and Start, which change without interrupting its requests.
func (r Rule) Version() Rule {
	r.State, r.Start = Running, Start{}
	return r
}
