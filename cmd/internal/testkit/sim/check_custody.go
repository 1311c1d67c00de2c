package sim

import (
	"slices"
	"time"
)

// Writing is one message of a customer. Customers are numbered across all app IDs.
type Writing struct{ Customer, Number int }

// Reading is what a customer found in all channels of its app.
type Reading struct {
	At       time.Time
	App      string
	Customer int
	// Owed are its stored messages that were acknowledged, and that neither a command nor a restore has discarded.
	Owed  []Writing
	Found []Writing
}

// CheckCustody judges that no app has lost a message (G10), and that none has read another's (G14). It reports each customer once for each.
func CheckCustody(readings []Reading) []Violation {
	g10, g14 := list{promise: "G10"}, list{promise: "G14"}
	lost, leaked := map[int]bool{}, map[int]bool{}
	for _, r := range readings {
		missing := slices.DeleteFunc(slices.Clone(r.Owed), func(w Writing) bool { return slices.Contains(r.Found, w) })
		if len(missing) > 0 && !lost[r.Customer] {
			lost[r.Customer] = true
			g10.add("", "at %s, customer %d of app %s has lost %d of %d messages, such as number %d", clock(r.At), r.Customer, r.App, len(missing), len(r.Owed), missing[0].Number)
		}
		if i := slices.IndexFunc(r.Found, func(w Writing) bool { return w.Customer != r.Customer }); i >= 0 && !leaked[r.Customer] {
			leaked[r.Customer] = true
			g14.add("", "at %s, customer %d of app %s has read a message of customer %d", clock(r.At), r.Customer, r.App, r.Found[i].Customer)
		}
	}
	return append(g10.found, g14.found...)
}
