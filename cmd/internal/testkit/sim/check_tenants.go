package sim

// Tenant is what one app of the scenario Tenants has observed.
type Tenant struct {
	App string
	// Floods is set if the app produces more events than its share of the log. The other apps must lose none.
	Floods bool
	// Attached lists the channels whose attach was confirmed. Each name is used once.
	Attached []string
	// Accepted lists the events that the app's webhook has accepted, in order, with repetitions.
	Accepted []Event
	// Occupied is the app's listing at the end.
	Occupied map[string]bool
}

// CheckTenant judges G4 and G12 for one app. An app within its share receives all of its events and no gap marker. Every app receives
// only its own events, sees each channel alternate, and ends with the state that the cluster lists.
func CheckTenant(t *Tenant) []Violation {
	g4, g12 := list{promise: "G4"}, list{promise: "G12"}
	seen, last, gaps := map[uint64]bool{}, map[string]Event{}, 0
	for _, e := range t.Accepted {
		previous := last[e.Channel]
		switch {
		case e.App != t.App:
			g4.add(e.Channel, "app %s received %v of app %s", t.App, e, e.App)
		case e.Type == Gap:
			if gaps++; !t.Floods {
				g12.add("", "app %s is within its share, and lost events from %d to %d", t.App, e.From, e.To)
			}
		case seen[e.Seq]:
		case e.Seq < previous.Seq || e.Type == previous.Type || e.Type == Vacated && e.Ends != previous.Seq:
			g4.add(e.Channel, "app %s received %v after %v", t.App, e, previous)
			fallthrough
		default:
			seen[e.Seq], last[e.Channel] = true, e
		}
	}
	for _, channel := range t.Attached {
		switch e, received := last[channel]; {
		case !received && gaps == 0:
			g4.add(channel, "app %s received neither an event of the channel nor a gap marker", t.App)
		case (e.Type == Occupied) != t.Occupied[channel]:
			g4.add(channel, "app %s last received %v, but the listing says occupied=%v", t.App, e, t.Occupied[channel])
		}
	}
	return append(g4.found, g12.found...)
}
