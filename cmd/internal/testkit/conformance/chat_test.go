package conformance

import (
	"net/url"
	"time"
)

// chats is about what official Chat SDKs ask over REST.
func chats() []check {
	path := func(room string) string { return "/chat/v4/rooms/" + url.PathEscape(room) + "/occupancy" }
	return []check{
		{section: "6.3", name: "the occupancy of a chat room", run: func(e *env) {
			room := e.name("room /1")
			is := func(connections, members int64) {
				for node := range 3 {
					e.within(20*time.Second, "the occupancy at each node", func() bool {
						o := e.get(node, path(room)).obj()
						return o.int("connections") == connections && o.int("presenceMembers") == members
					})
				}
			}
			is(0, 0)
			c, s := e.connect(0, "clientId=alice"), e.connect(1)
			s.attach(room + "::$chat")
			c.attach(room + "::$chat")
			c.enters(room+"::$chat", m{"action": 2})
			is(2, 1)
		}},
		{section: "6.3", name: "the occupancy of a chat room needs channel-metadata", run: func(e *env) {
			e.refuses(e.rest(0, "GET", path(e.name("room")), nil, "Authorization: "+basic(e.key(keySubscribe))), 40160, 401)
		}},
		{section: "6.3", name: "what a chat room does not have is not found", run: func(e *env) {
			for _, p := range []string{
				"/chat/v4/rooms/a/nothing", "/chat/vx/rooms/a/occupancy", "/chat/v4/rooms//occupancy", "/chat/v4/rooms",
				"/chat/v3/rooms/a/messages", "/chat/v4/rooms/a/messages/", "/chat/v4/rooms/a/messages/s/nothing", "/chat/v4/rooms/a/messages/none",
			} {
				e.refuses(e.rest(0, "GET", p, nil), 40400, 404)
			}
		}},
	}
}
