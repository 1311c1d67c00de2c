package conformance

import "time"

// sdk is what the requests of a client library look like whose package the tests cannot install.
type sdk struct {
	name    string
	query   []string // of the WebSocket's address, beside key, clientId and format
	version string
	attach  []any // fields of ATTACH beside the channel
	message m     // what its quick start publishes
	member  m     // with which it enters; nil: it reads presence over REST
	history string
	text    bool // speaks JSON only
}

var sdks = []sdk{
	{
		name: "ably-python", version: "2", history: "/messages", text: true,
		query:   []string{"format"}, // names none
		attach:  []any{"flags", 0},
		message: m{"name": "example", "data": "hello"},
	},
	{
		name: "ably-ruby", version: "2", history: "/messages?direction=backwards&limit=100",
		query:   []string{"echo=true", "heartbeats=false", "agent=ably-ruby/1.2.8 ruby/3.3.0"},
		attach:  []any{"channelSerial", nil},
		message: m{"name": "", "data": "hello", "clientId": "my-first-client"},
		member:  m{"action": 2, "clientId": "my-first-client", "data": "I'm here!"},
	},
	{
		name: "ably-java", version: "6", history: "/messages", // ably-flutter uses it on Android, and the Kotlin quick start
		query:   []string{"agent=ably-java/1.7.2 jre/17"},
		attach:  []any{"flags", 0},
		message: m{"name": "example", "data": "hello"},
		member:  m{"action": 2, "data": "I'm here!"},
	},
	{
		name: "ably-cocoa", version: "6", history: "/messages", // Swift and Objective-C; ably-flutter uses it on iOS
		query:   []string{"echo=true", "heartbeats=true", "agent=ably-cocoa/1.2.50 iOS/17.0.0"},
		message: m{"name": "example", "data": "hello"},
		member:  m{"action": 2, "clientId": "my-first-client", "data": "I'm here!"},
	},
	{
		name: "ably-dotnet", version: "2", history: "/messages?direction=backwards&limit=100", text: true,
		query:   []string{"echo=true", "agent=ably-dotnet/1.2.15 dotnet/8.0"},
		attach:  []any{"flags", nil, "params", m{}},
		message: m{"name": "", "data": "hello"},
		member:  m{"action": 2, "clientId": "my-first-client", "data": "I'm here!"},
	},
}

// quickStarts is what the quick starts of client libraries ask for, request by request, in the forms of each library.
func quickStarts() (list []check) {
	for _, s := range sdks {
		list = append(list, check{section: "1.1", name: "the quick start of " + s.name, run: s.start})
	}
	return append(list, check{section: "7.3", name: "the quick start of ably-php", run: phpStart})
}

func (s sdk) start(e *env) {
	if s.text {
		e.format = "json"
	}
	name := e.name("my-first-channel")
	c := e.connect(0, append([]string{"format=" + e.format, "v=" + s.version, "clientId=my-first-client"}, s.query...)...)
	e.is("clientId", c.details()["clientId"], "my-first-client")
	c.attach(name, s.attach...)
	c.publish(name, s.message)
	heard := c.hear(name)
	e.is("data", heard["data"], "hello")
	e.is("clientId", heard["clientId"], "my-first-client")

	headers := []string{"X-Ably-Version: " + s.version}
	if s.member != nil {
		c.enters(name, s.member)
		entered := c.sees(name)
		e.is("clientId", entered["clientId"], "my-first-client")
		e.is("data", entered["data"], "I'm here!")
	} else {
		other := e.connect(1, "clientId=other")
		other.attach(name)
		other.enters(name, m{"action": 2})
		e.is("members", len(e.get(2, channelPath(name)+"/presence", headers...).list()), 1)
	}
	page := e.get(1, channelPath(name)+s.history, headers...).list()
	e.is("messages", len(page), 1)
	e.is("data", page[0]["data"], "hello")

	c.send(m{"action": closing})
	c.expect(closed)
	c.ends()
}

// phpStart is REST alone, and a JWT for a page that ably-js shows.
func phpStart(e *env) {
	e.format = "json"
	name := e.name("my-first-channel")
	now := time.Now().Unix()
	page := e.connect(1, "key", "access_token="+e.jwt(keyAll, m{"iat": now, "exp": now + 3600, "x-ably-capability": `{"*":["*"]}`}))
	page.attach(name)
	headers := []string{"X-Ably-Version: 2", "Ably-Agent: ably-php/1.1.10 php/8.3"}
	e.post(0, channelPath(name)+"/messages", m{"name": "myEvent", "data": "Hello!", "clientId": "my-first-client"}, headers...)
	e.is("data", page.hear(name)["data"], "Hello!")
	e.is("members", e.get(2, channelPath(name)+"/presence", headers...).body, []any{})
	e.is("messages", len(e.get(1, channelPath(name)+"/messages", headers...).list()), 1)
}
