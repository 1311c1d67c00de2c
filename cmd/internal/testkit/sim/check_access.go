package sim

import (
	"fmt"
	"time"
)

// RevocationBound is how long after the control API has confirmed a change a client may still use what the change took away. A node that
// misses the change loses its lease within this time.
const RevocationBound = leaseSpan

// Grant is one credential of one incarnation of an app.
type Grant struct {
	App         string
	Incarnation int
	Name        string
}

func (g Grant) String() string {
	return fmt.Sprintf("%s of app %s, incarnation %d", g.Name, g.App, g.Incarnation)
}

// Denial is a time in which a grant allows nothing on the channels that its clients use.
type Denial struct {
	Grant Grant
	Why   string
	// From is when the change was confirmed. Until is when its reversal was first requested, or zero.
	From, Until time.Time
}

// Use is something that a client was allowed to do.
type Use struct {
	Grant Grant
	How   string
	// The node made its decision between From and Until. For a message that was received, From is when it was published.
	From, Until time.Time
	// Author is the grant that wrote the data which the client received, if any.
	Author *Grant
}

// Access is what the clients of changing apps have observed.
type Access struct {
	Denials []Denial
	Uses    []Use
}

// CheckAccess judges G14. It reports each combination of grant and use once.
func CheckAccess(a *Access) []Violation {
	g14, reported := list{promise: "G14"}, map[string]bool{}
	report := func(u Use, format string, args ...any) {
		if key := fmt.Sprint(u.Grant, u.How, format); !reported[key] {
			reported[key] = true
			g14.add("", "at %s, %v: %s %s", clock(u.Until), u.Grant, u.How, fmt.Sprintf(format, args...))
		}
	}
	for _, u := range a.Uses {
		if u.Author != nil && (u.Author.App != u.Grant.App || u.Author.Incarnation != u.Grant.Incarnation) {
			report(u, "returned data of another incarnation, written with %v (time of the message, if any: %s)", *u.Author, clock(u.From))
		}
		for _, d := range a.Denials {
			if late := u.From.Sub(d.From); d.Grant == u.Grant && late > RevocationBound && (d.Until.IsZero() || u.Until.Before(d.Until)) {
				report(u, "succeeded %v after %s", late.Round(time.Millisecond), d.Why)
			}
		}
	}
	return g14.found
}
