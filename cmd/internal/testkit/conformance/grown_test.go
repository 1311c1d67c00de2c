package conformance

// growing is about messages that grow by appends while clients come and go.
func growing() []check {
	return []check{{section: "4.8", name: "the first append after an attach brings the whole message", run: func(e *env) {
		name := "mutable:" + e.name("grown")
		c, s := e.connect(0), e.connect(1)
		s.attach(name)
		serial := serials(c.publish(name, text("n", "one")))[0]
		s.hear(name)
		grows := func(serial, data string) { c.publish(name, m{"action": appendAction, "serial": serial, "data": data}) }
		grows(serial, " two")
		s.hear(name)
		late := e.connect(2)
		late.attach(name)
		hears := func(who *client, action int64, data string) {
			got := who.hear(name)
			if got.int("action") != action || got.str("data") != data || got.str("serial") != serial {
				e.fatalf("heard %s, want action %d with %q", show(got), action, data)
			}
		}
		grows(serial, " three")
		hears(s, appendAction, " three")
		hears(late, updateAction, "one two three")
		grows(serial, " four")
		hears(s, appendAction, " four")
		hears(late, appendAction, " four")
		// So it is for every attachment, and not for messages that are younger.
		late.send(m{"action": detach, "channel": name})
		late.expect(detached, "channel", name)
		late.attach(name)
		young := serials(c.publish(name, text("young", "a")))[0]
		late.hear(name)
		grows(young, "b")
		if got := late.hear(name); got.int("action") != appendAction || got.str("data") != "b" {
			e.fatalf("heard %s, want what was added", show(got))
		}
		grows(serial, " five")
		hears(late, updateAction, "one two three four five")
	}}}
}
