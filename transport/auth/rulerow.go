// This file reads the rules that releases up to 0.10 have stored. They gave a target with a timeout of 4s or more the timeout 3.9s, and
// stored the real one beside the rule's configuration.

package auth

import "encoding/json"

// ruleRow is a rule in a row of the log.
type ruleRow struct {
	plainRule
	Timeout string `json:"timeout,omitempty"` // of the target, where Config has a shorter one
}

type plainRule Rule

// UnmarshalJSON implements json.Unmarshaler.
func (r *Rule) UnmarshalJSON(b []byte) error {
	var row ruleRow
	if err := json.Unmarshal(b, &row); err != nil {
		return err
	}
	*r = Rule(row.plainRule)
	if row.Timeout == "" {
		return nil
	}
	var rule, target map[string]json.RawMessage
	if json.Unmarshal(r.Config, &rule) != nil || json.Unmarshal(rule["target"], &target) != nil || target == nil {
		return nil // the rule's reader reports what is wrong
	}
	// These values have just been decoded, so they can be encoded.
	target["timeout"], _ = json.Marshal(row.Timeout)
	rule["target"], _ = json.Marshal(target)
	r.Config, _ = json.Marshal(rule)
	return nil
}
