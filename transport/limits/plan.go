package limits

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
)

// Entry is what an operator has set for a scope: its own limits, and the plan that supplies the others.
type Entry struct {
	Plan string // "" for none
	Own  Set
}

// planField is the key of the plan among the limits' names in JSON.
const planField = "plan"

// Over returns the limits that apply, given those of the plan. An own limit replaces the plan's, except that a soft threshold alone
// leaves the hard one in effect. The soft threshold is then at most the hard one, because Set.UnmarshalJSON refuses any other result.
func (e *Entry) Over(plan Set) Set {
	for n, own := range e.Own {
		if own != (Limit{}) {
			own.Hard = cmp.Or(own.Hard, plan[n].Hard)
			if own.Hard > 0 {
				own.Soft = min(own.Soft, own.Hard)
			}
			plan[n] = own
		}
	}
	return plan
}

// MarshalJSON writes the own limits as Set does, plus the plan if there is one.
func (e Entry) MarshalJSON() ([]byte, error) {
	fields := map[string]any{}
	for n, l := range e.Own {
		if l != (Limit{}) {
			fields[names[n]] = l
		}
	}
	if e.Plan != "" {
		fields[planField] = e.Plan
	}
	return json.Marshal(fields)
}

// UnmarshalJSON reads what MarshalJSON wrote.
func (e *Entry) UnmarshalJSON(b []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(b, &fields); err != nil {
		return err
	}
	plan, ok := fields[planField]
	if !ok {
		return e.Own.UnmarshalJSON(b)
	}
	if err := json.Unmarshal(plan, &e.Plan); err != nil {
		return err
	}
	delete(fields, planField)
	own, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return e.Own.UnmarshalJSON(own)
}

// Patch is Set.Patch with one more key, plan, whose value is a name, or null for none. Errors are a *Problem.
func (e Entry) Patch(change map[string]any) (_ Entry, err error) {
	if value, ok := change[planField]; ok {
		name, isText := value.(string)
		if !isText && value != nil {
			return e, &Problem{planField, fmt.Sprintf("is %.60v; it must be the name of a plan as a string, or null for none", value)}
		}
		e.Plan, change = name, maps.Clone(change)
		delete(change, planField)
	}
	e.Own, err = e.Own.Patch(change)
	return e, err
}
