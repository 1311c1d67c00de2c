package conformance

import (
	"slices"
	"time"
)

// ordering is about frames that clients send without waiting for the answers to those before.
func ordering() []check {
	const enter, leave = 2, 3
	asks := func(c *client, name string, more ...any) { c.send(with(m{"action": attach, "channel": name}, more)) }
	publishes := func(c *client, name string, serial int64, data string) {
		c.send(m{"action": message, "channel": name, "msgSerial": serial, "messages": []m{text("a", data)}})
	}
	// answered takes the ACKs of all that a client has sent: in order, without gaps, each once.
	answered := func(c *client) {
		for next := int64(0); next < c.serial; {
			f := c.expect(ack)
			c.e.is("msgSerial", f["msgSerial"], next)
			next += f.int("count")
		}
	}
	return []check{
		{section: "3.1", name: "a publish right behind an ATTACH is heard", run: func(e *env) {
			c := e.connect(0)
			var names []string
			for range 20 {
				names = append(names, e.name("greeting"))
			}
			for _, name := range names {
				asks(c, name)
				c.say(name, text("greeting", "hello"))
				c.say(name, text("greeting", "again"))
			}
			for _, name := range names {
				c.expect(attached, "channel", name)
				e.is("data", c.hear(name)["data"], "hello")
				e.is("data", c.hear(name)["data"], "again")
			}
			answered(c)
		}},
		{section: "3.1", name: "a publish right behind an ATTACH under another name of the channel is heard", run: func(e *env) {
			c := e.connect(1)
			name := e.name("names")
			other := "[?rewind=1]" + name
			asks(c, name)
			asks(c, other)
			c.say(name, text("a", "1"))
			c.say(other, text("a", "2"))
			for _, name := range []string{name, other} {
				c.expect(attached, "channel", name)
				e.is("data", c.hear(name)["data"], "1")
				e.is("data", c.hear(name)["data"], "2")
			}
		}},
		{section: "3.1", name: "what is sent behind an ATTACH and a DETACH happens although nobody is attached", run: func(e *env) {
			c, p := e.connect(0, "clientId=alice"), e.connect(1)
			name := e.name("left")
			p.attach(name)
			asks(c, name)
			c.say(name, text("a", "1"))
			c.send(m{"action": detach, "channel": name})
			c.say(name, text("a", "2"))
			answered(c)
			c.expect(detached, "channel", name)
			e.is("data", p.hear(name)["data"], "1")
			e.is("data", p.hear(name)["data"], "2")
		}},
		{section: "3.1", name: "a publish behind an ATTACH happens although the client closes at once", run: func(e *env) {
			c, p := e.connect(0), e.connect(1)
			name := e.name("closed")
			p.attach(name)
			asks(c, name)
			c.say(name, text("a", "last words"))
			c.send(m{"action": closing})
			e.is("data", p.hear(name)["data"], "last words")
		}},
		{section: "5.1", name: "members enter, publish, leave and detach in that order without waiting", run: func(e *env) {
			c, p := e.connect(0, "clientId=alice"), e.connect(2)
			name := e.name("members")
			p.attach(name)
			asks(c, name)
			c.tell(name, member(enter, ""))
			c.say(name, text("a", "entered"))
			c.tell(name, member(leave, ""))
			c.say(name, text("a", "left"))
			c.tell(name, member(enter, ""))
			answered(c)
			c.send(m{"action": detach, "channel": name})
			c.say(name, text("a", "detached"))
			var got []any
			for len(got) < 7 {
				f := p.next()
				for _, one := range slices.Concat(f.all("messages"), f.all("presence")) {
					if one.has("data") {
						got = append(got, one["data"])
					} else {
						got = append(got, one.int("action"))
					}
				}
			}
			e.is("heard", got, []any{enter, "entered", leave, "left", enter, leave, "detached"})
		}},
		{section: "4.1", name: "a msgSerial that is repeated on a socket is published and answered once", run: func(e *env) {
			c := e.connect(0)
			name := e.name("twice")
			asks(c, name)
			for _, serial := range []int64{0, 0, 1, 0, 1} {
				publishes(c, name, serial, number(int(serial)))
			}
			c.serial = 2
			answered(c)
			publishes(c, name, 1, "1")
			publishes(c, name, 2, "2")
			e.is("count", c.expect(ack, "msgSerial", 2)["count"], 1)
			for _, want := range []string{"0", "1", "2"} {
				e.is("data", c.hear(name)["data"], want)
			}
			c.silent(ack)
			c.silent(message)
		}},
		{section: "4.1", name: "different messages with the same msgSerial are all published", run: func(e *env) {
			c, listener := e.connect(0), e.connect(1)
			name := e.name("unnumbered")
			listener.attach(name)
			for i := range 5 {
				publishes(c, name, 0, number(i))
			}
			for i := range 5 {
				e.is("count", c.expect(ack, "msgSerial", 0)["count"], 1)
				e.is("data", listener.hear(name)["data"], number(i))
			}
		}},
		{section: "4.1", name: "a msgSerial is answered once on each socket of a connection", run: func(e *env) {
			c, p := e.connect(0), e.connect(2)
			name := e.name("sockets")
			p.attach(name)
			first := serials(c.publish(name, text("a", "0")))
			c.cut()
			again := e.connect(1, "resume="+c.key())
			e.is("connectionId", again.id(), c.id())
			began := time.Now()
			publishes(again, name, 0, "0")
			publishes(again, name, 0, "0")
			e.is("serials", serials(again.expect(ack, "msgSerial", 0)), first)
			e.ok("the answer is not held back", time.Since(began) < 40*time.Millisecond)
			again.silent(ack)
			p.hear(name)
			p.silent(message)
		}},
	}
}
