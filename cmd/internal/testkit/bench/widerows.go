package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// wideGroups is the table of the wide benchmark. N in the name of a row is the size of the input.
func wideGroups() []wideGroup {
	return []wideGroup{
		publishRows(), tokenRows(), deliveryRows(), historyRows(), editRows(), presenceRows(), channelRows(), connectionRows(),
		appRows(), ruleRows(), jobRows(), termsRows(), queueRows(), userRows(), removalRows(),
		deadLetterRows(), presencePageRows(), patchRows(),
		restartRows("plain apps in the file", appKind{inFile: true}), restartRows("equipped apps in the file", appKind{inFile: true, equipped: true}),
		restartRows("plain apps from the API", appKind{}), restartRows("equipped apps from the API", appKind{equipped: true}),
	}
}

var (
	payloadMessage  = object{"data": payload}
	typingIndicator = object{"data": payload, "extras": object{"ephemeral": true}}
)

func names(prefix string, n int) []string {
	return listOf(n, func(i int) string { return fmt.Sprint(prefix, i) })
}

func copies(message object, n int) []object { return listOf(n, func(int) object { return message }) }

func publishRows() wideGroup {
	const memory, socket, batch = "REST, N messages", "WebSocket, N in flight", "Centrifugo API, batch of N"
	const broadcast, ephemeral = "Centrifugo API, broadcast to N", "REST, N ephemeral messages"
	publish := func(channel string, message object) preparation {
		return sized(func(n int) httpRequest { return restPublish(channel, copies(message, n)) }, perInput)
	}
	toChannels := func(request func([]string) httpRequest, prefix string) preparation {
		return sized(func(n int) httpRequest { return request(names(prefix, n)) }, perInput)
	}
	return wideGroup{"publish", 1, nil, []wideRow{
		{memory, "", publish("plain", payloadMessage)},
		{"REST, N stored messages", memory, publish("stored:rest", payloadMessage)},
		{ephemeral, memory, publish("typing", typingIndicator)},
		{"REST, N ephemeral messages on a stored channel", ephemeral, publish("stored:typing", typingIndicator)},
		{socket, "", inFlight("socket")},
		{"WebSocket, N stored in flight", socket, inFlight("stored:socket")},
		{batch, withCentrifugo, toChannels(centrifugoHTTP{}.batch, "bench:batch-")},
		{broadcast, withCentrifugo, toChannels(centrifugoHTTP{}.broadcast, "bench:broadcast-")},
		{"REST, batch of N", batch, toChannels(ablyHTTP{}.batch, "batch-")},
		{"REST, broadcast to N", broadcast, toChannels(ablyHTTP{}.broadcast, "broadcast-")},
		{"Pusher API, batch of N", batch, toChannels(pusherHTTP{}.batch, "batch-")},
		{"Pusher API, broadcast to N", broadcast, toChannels(pusherHTTP{}.broadcast, "broadcast-")},
		{"Centrifugo API, a message of N records", withCentrifugo, sized(func(n int) httpRequest {
			return serverAPI("publish", object{"channel": "bench:large", "data": copies(payloadMessage, n)})
		}, perInput)},
		{"Chat API, a message of N records", "Centrifugo API, a message of N records", sized(func(n int) httpRequest {
			return rest(http.MethodPost, "/chat/v4/rooms/large/messages?clientId=ada", object{"text": strings.Repeat(payload, n)})
		}, perInput)},
	}}
}

func tokenRows() wideGroup {
	const withKey = "publish with a key"
	keyName, secret, _ := strings.Cut(key, ":")
	capability := func(n int) string {
		rights := object{}
		for _, channel := range names("team:channel-", n) {
			rights[channel] = []string{"publish", "subscribe"}
		}
		return encodeJSON(rights)
	}
	publishWith := func(token string) httpRequest {
		return withHeader("Authorization: Bearer "+token+"\r\n", http.MethodPost, "/channels/team:channel-0/messages", payloadMessage)
	}
	request := func(n int) httpRequest {
		return rest(http.MethodPost, "/keys/"+keyName+"/requestToken", object{"keyName": keyName, "capability": capability(n)})
	}
	return wideGroup{"tokens", 1, nil, []wideRow{
		{withKey, "", call(restPublish("team:channel-0", payloadMessage), succeeds)},
		{"publish with a JWT for N channels", withKey, sized(func(n int) httpRequest {
			return publishWith(signJWT(keyName, secret, object{"x-ably-capability": capability(n)}))
		}, succeeds)},
		{"publish with an issued token for N channels", withKey, func(s *site) (operation, error) {
			var issued struct{ Token string }
			err := s.api.exchange(request(s.n))
			if err == nil {
				err = json.Unmarshal(s.api.response(), &issued)
			}
			return s.repeating(s.api, publishWith(base64.StdEncoding.EncodeToString([]byte(issued.Token))), succeeds), err
		}},
		{"request a token, per channel of N", withKey, sized(request, perInput)},
	}}
}

func deliveryRows() wideGroup {
	const socket = "Ably WebSockets"
	filtered := "[filter=" + base64.StdEncoding.EncodeToString([]byte("name == 'price'")) + "]filtered"
	publish := func(channel string) httpRequest {
		return restPublish(channel, object{"name": "price", "data": payload})
	}
	ablyReaders := streamSubscribers(ablyStream("stream"), restGet("/channels/stream"), "subscribers")
	centrifugoReaders := streamSubscribers(centrifugoStream("bench:stream"), serverAPI("channels", object{"pattern": "bench:stream"}), "num_clients")
	return wideGroup{"delivery to N subscribers", 5, nil, []wideRow{
		{socket, "", deliveries(ablySubscribers("plain"), publish("plain"))},
		{"Ably WebSockets with a filter", socket, deliveries(ablySubscribers(filtered), publish("filtered"))},
		{"Ably SSE", socket, deliveries(ablyReaders, publish("stream"))},
		{"Pusher WebSockets", socket, deliveries(pusherSubscribers("pusher"), publish("public:pusher"))},
		{"Centrifugo WebSockets", withCentrifugo, deliveries(centrifugoSubscribers("bench:socket"), centrifugoHTTP{}.single([]string{"bench:socket"}))},
		{"Centrifugo SSE", withCentrifugo, deliveries(centrifugoReaders, centrifugoHTTP{}.single([]string{"bench:stream"}))},
	}}
}

const pageSize = 20

func reactionRequest(channel, serial string, user int) httpRequest {
	annotation := object{"action": 0, "type": "reaction:distinct.v1", "name": "like", "clientId": fmt.Sprint("user-", user)}
	return rest(http.MethodPost, "/channels/"+channel+"/messages/"+url.PathEscape(serial)+"/annotations", []object{annotation})
}

// pageAmong reads a page of stored messages, each of which is followed by its share of the input's other requests.
func pageAmong(channel string, other func(serial string, i int) httpRequest) preparation {
	return after(func(s *site) error {
		for range pageSize {
			serial, err := s.create(restPublish(channel, payloadMessage))
			if err == nil {
				err = s.sendAll(s.addr, s.n/pageSize, func(i int) httpRequest { return other(serial, i) })
			}
			if err != nil {
				return err
			}
		}
		return sleep(s.ctx, indexDelay)
	}, readPage(channel, ""))
}

func readPage(channel, query string) preparation {
	return call(restGet(fmt.Sprintf("/channels/%s/messages?limit=%d%s", channel, pageSize, query)), has(payload, pageSize))
}

func historyRows() wideGroup {
	const memory, stored, everything = "REST, a page of N", "REST, a page of N stored", "REST, up to 1,000 of N stored, per message"
	const script = "WebSocket, publish N stored, per message"
	fill := func(s *site) error {
		err := s.sendAll(s.addr, s.n, func(int) httpRequest { return centrifugoHTTP{}.single([]string{"bench:history"}) })
		if err != nil || s.program == peerProgram {
			return err
		}
		channels := []string{"plain", "stored:history"}
		c, err := s.client(nil, channels...) // keeps them occupied, so that a rewind commits no events
		if err != nil {
			return err
		}
		return s.pipeline(c, s.n*len(channels), func(i int) error { return c.Publish(channels[i%len(channels)], payload) })
	}
	centrifugoPage := func(params object) preparation {
		params["channel"], params["limit"] = "bench:history", pageSize
		return call(serverAPI("history", params), has(payload, pageSize))
	}
	return wideGroup{"history", pageSize, fill, []wideRow{
		{memory, "", readPage("plain", "")},
		{"REST, the oldest page of N", memory, readPage("plain", "&direction=forwards")},
		{stored, memory, readPage("stored:history", "")},
		{"REST, the oldest page of N stored", memory, readPage("stored:history", "&direction=forwards")},
		{"REST, a stored page among N ephemeral messages", stored, pageAmong("stored:typing", func(string, int) httpRequest {
			return restPublish("stored:typing", typingIndicator)
		})},
		{"REST, a stored page among N reactions", stored, pageAmong("stored:liked", func(serial string, i int) httpRequest {
			return reactionRequest("stored:liked", serial, i)
		})},
		{"Chat API, a page of N", memory, after(func(s *site) error {
			return s.sendAll(s.addr, s.n, func(int) httpRequest {
				return rest(http.MethodPost, "/chat/v4/rooms/talk/messages?clientId=ada", object{"text": payload})
			})
		}, call(restGet("/chat/v4/rooms/talk/messages?limit=20"), has(payload, pageSize)))},
		{"Centrifugo API, a page of N", withCentrifugo, centrifugoPage(object{"reverse": true})},
		{"Centrifugo API, the oldest page of N", withCentrifugo, centrifugoPage(object{})},
		{"Centrifugo API, all N, per message", withCentrifugo, call(serverAPI("history", object{"channel": "bench:history", "limit": -1}), perMatch(payload))},
		{"WebSocket, rewind a page of N", memory, reattach("[?rewind=20]plain", pageSize)},
		{"WebSocket, rewind a page of N stored", stored, reattach("[?rewind=20]stored:history", pageSize)},
		{"command line, a page of N stored", stored, cli("history stored:history --json", has(payload, pageSize))},
		{everything, "", call(restGet("/channels/stored:history/messages?limit=1000"), perMatch(payload))},
		{"command line, export N, per message", everything, cli("messages export stored:history", perMatch(payload))},
		{script, "", inFlight("stored:script")},
		{"command line, import N, per message", script, func(s *site) (operation, error) {
			lines := strings.Repeat(encodeJSON(payloadMessage)+"\n", s.n)
			return func() (int, error) {
				_, err := s.command(lines, "messages", "import", "stored:import")
				return s.n, err
			}, nil
		}},
	}}
}

func editRows() wideGroup {
	const write, read = "publish a stored message", "read a stored message of N"
	path := func(channel, serial string) string {
		return "/channels/" + channel + "/messages/" + url.PathEscape(serial)
	}
	edit := func(action int, data string) func(channel, serial string, _ int) httpRequest {
		return func(channel, serial string, _ int) httpRequest {
			return rest(http.MethodPatch, path(channel, serial), object{"action": action, "data": data})
		}
	}
	get := func(suffix string) func(channel, serial string, _ int) httpRequest {
		return func(channel, serial string, _ int) httpRequest { return restGet(path(channel, serial) + suffix) }
	}
	update, appendText := edit(1, payload), edit(5, "a")
	neighbor := func(channel, _ string, _ int) httpRequest { return restPublish(channel, payloadMessage) }
	// onMessage creates a message, sends N earlier requests, and then repeats the measured one.
	onMessage := func(channel string, earlier, measured func(channel, serial string, i int) httpRequest, expect expectation) preparation {
		return func(s *site) (operation, error) {
			serial, err := s.create(restPublish(channel, payloadMessage))
			if err == nil {
				err = s.sendAll(s.addr, s.n, func(i int) httpRequest { return earlier(channel, serial, i) })
			}
			return s.repeating(s.api, measured(channel, serial, s.n), expect), err
		}
	}
	return wideGroup{"edits", 10, nil, []wideRow{
		{write, "", call(restPublish("stored:plain", payloadMessage), succeeds)},
		{"update a stored message of N", write, onMessage("stored:update", neighbor, update, succeeds)},
		{"append to a stored message with N appends", write, onMessage("stored:append", appendText, appendText, succeeds)},
		{"react to a stored message with N reactions", write, onMessage("stored:react", reactionRequest, reactionRequest, succeeds)},
		{read, "", onMessage("stored:read", neighbor, get(""), has(payload, 1))},
		{"read a stored message with N appends", read, onMessage("stored:appended", appendText, get(""), has(payload, 1))},
		{"read a stored message with N updates", read, onMessage("stored:updated", update, get(""), has(payload, 1))},
		{"read 10 of N stored versions", read, onMessage("stored:versions", update, get("/versions?limit=10"), has(payload, 10))},
		{"read 10 of N stored reactions", read, onMessage("stored:reactions", reactionRequest, get("/annotations?limit=10"), has(`"like"`, 10))},
		{"read 10 of N reactions", read, onMessage("mutable:reactions", reactionRequest, get("/annotations?limit=10"), has(`"like"`, 10))},
	}}
}

func patchRows() wideGroup {
	const update, stored = "update a message of N records", "update a stored message of N records"
	document := func(n int) object {
		return object{"action": 1, "encoding": "json", "data": encodeJSON(copies(object{"text": "draft", "done": false}, n))}
	}
	patch := func(operations int) object {
		return object{"action": 6, "patches": object{"data": listOf(operations, func(i int) object {
			return object{"op": "set", "path": fmt.Sprintf("/%d/text", i), "data": "final"}
		})}}
	}
	// editing repeats an edit of a message of N records, after it has checked that the edit leaves the expected text.
	editing := func(channel string, edit func(n int) object, text string, expect expectation) preparation {
		return func(s *site) (operation, error) {
			serial, err := s.create(restPublish(channel, object{"encoding": "json", "data": document(s.n)["data"]}))
			if err != nil {
				return nil, err
			}
			path := "/channels/" + channel + "/messages/" + url.PathEscape(serial)
			request := rest(http.MethodPatch, path, edit(s.n))
			if err := s.api.exchange(request); err != nil {
				return nil, err
			}
			return s.repeating(s.api, request, expect), s.eventually(call(restGet(path), has(text, 1)))
		}
	}
	one := func(int) object { return patch(1) }
	return wideGroup{"patches", 10, nil, []wideRow{
		{update, "", editing("mutable:update", document, "draft", perInput)},
		{"patch one of N records", update, editing("mutable:one", one, "final", perInput)},
		{"patch all N records", update, editing("mutable:all", patch, "final", perInput)},
		{stored, "", editing("stored:update", document, "draft", perInput)},
		{"patch one of N stored records", stored, editing("stored:one", one, "final", perInput)},
	}}
}

func presenceRows() wideGroup {
	const all, one, count = "Centrifugo API, list N, per member", "REST, find one of N", "Centrifugo API, count N"
	const join = "Centrifugo WebSocket, join and leave N"
	fill := func(s *site) error {
		err := centrifugoSubscribers("room:large")(s, func([]byte) {})
		if err != nil || s.program == peerProgram {
			return err
		}
		c, err := s.client(nil, "presence:large")
		if err != nil {
			return err
		}
		return s.pipeline(c, s.n, func(i int) error { return c.Enter("presence:large", fmt.Sprint("user-", i), "online") })
	}
	enterAndLeave := func(s *site) (operation, error) {
		c, err := s.client(nil, "presence:large")
		return func() (int, error) {
			if err := s.pipeline(c, 1, func(int) error { return c.Enter("presence:large", "visitor", "online") }); err != nil {
				return 0, err
			}
			return 1, s.pipeline(c, 1, func(int) error { return c.Leave("presence:large", "visitor") })
		}, err
	}
	members := restGet("/members?channel=presence:large&limit=10")
	recordMembers := func(s *site) error {
		rule := object{"source": "channel.members", "channels": "^unused$", "target": object{"url": s.target, "format": "innkeeper"}}
		if err := s.addRule(rule); err != nil { // with any such rule, the events of all channels are recorded
			return err
		}
		return await(s.ctx, s.server, func() bool {
			return s.api.exchange(members) == nil && bytes.Count(s.api.response(), []byte("user-")) >= 10
		})
	}
	room := object{"channel": "room:large"}
	return wideGroup{"presence", 20, fill, []wideRow{
		{all, withCentrifugo, call(serverAPI("presence", room), perMatch(`"user":`))},
		{count, withCentrifugo, call(serverAPI("presence_stats", room), has("num_users", 1))},
		{"Centrifugo WebSocket, list N, per member", withCentrifugo, func(s *site) (operation, error) {
			c, err := s.user("visitor", nil)
			if err != nil {
				return nil, err
			}
			s.onClose(c.Close)
			return func() (int, error) { return s.n, c.(*centrifugoClient).command(s.ctx, `"presence":`+encodeJSON(room)) }, nil
		}},
		{join, withCentrifugo, resubscribe("room:large")},
		{"REST, up to 1,000 of N, per member", all, call(restGet("/channels/presence:large/presence?limit=1000"), perMatch("user-"))},
		{"Pusher API, list N, per member", all, pusherCall("/channels/presence-large/users", nil, perMatch("user-"))},
		{"command line, list N, per member", all, cli("presence list presence:large --json", perMatch("user-"))},
		{one, count, call(restGet("/channels/presence:large/presence?clientId=user-7"), has("user-7", 1))},
		{"REST, 10 of N", count, call(restGet("/channels/presence:large/presence?limit=10"), has("user-", 10))},
		{"REST, 10 of N presence events", count, call(restGet("/channels/presence:large/presence/history?limit=10"), has("user-", 10))},
		{"REST, occupancy of N", count, call(restGet("/channels/presence:large"), has("presenceMembers", 1))},
		{"Pusher API, count N", count, pusherCall("/channels/presence-large", map[string]string{"info": "user_count"}, has("user_count", 1))},
		{"WebSocket, enter and leave N", join, enterAndLeave},
		// These rows come last, because member events add two commits to each visit, and Centrifugo has no such events.
		{"REST, 10 of N members", count, after(recordMembers, call(members, has("user-", 10)))},
		{"WebSocket, enter and leave N with member events", "", after(recordMembers, enterAndLeave)},
	}}
}

func channelRows() wideGroup {
	const one, perConnection = "REST, one of N", 100
	fill := func(s *site) error {
		err := s.users(s.n/perConnection, func(i int) []string { return names(fmt.Sprintf("bench:c%d-", i), perConnection) }, func([]byte) {})
		if err != nil {
			return err
		}
		if err := s.users(1, func(int) []string { return names("bench:few-", 10) }, func([]byte) {}); err != nil || s.program == peerProgram {
			return err
		}
		_, err = s.client(nil, names("public:few-", 10)...)
		return err
	}
	ten := has("few-", 10)
	return wideGroup{"channels", 200, fill, []wideRow{
		{one, "", call(restGet("/channels/public:few-0"), has("few-0", 1))},
		{"REST, 10 of N by prefix", one, call(restGet("/channels?prefix=public:few-"), ten)},
		{"REST, the first 10 of N", one, call(restGet("/channels?limit=10"), has("-", 10))},
		{"REST, 10 of N occupied by prefix", one, call(restGet("/occupied?prefix=public:few-"), ten)},
		{"REST, the first 10 of N occupied", one, call(restGet("/occupied?limit=10"), has(`"channel"`, 10))},
		{"REST, 10 of N state events", one, call(restGet("/events?after=100&limit=10"), has("bench:", 10))},
		{"Pusher API, 10 of N by prefix", one, pusherCall("/channels", map[string]string{"filter_by_prefix": "few-"}, ten)},
		{"admin API, 10 of N by prefix", one, adminGet("/channels?app=demo&prefix=public:few-", ten)},
		{"admin API, 10 of N by prefix in all apps", one, adminGet("/channels?prefix=public:few-", ten)},
		{"admin API, one of N", one, adminGet("/channel?app=demo&channel=public:few-0", has("few-0", 1))},
		{"command line, 10 of N by prefix", one, cli("channels list public:few- --json", ten)},
		{"Centrifugo API, 10 of N by pattern", withCentrifugo, call(serverAPI("channels", object{"pattern": "bench:few-*"}), ten)},
		{"Centrifugo API, all N, per channel", withCentrifugo, call(serverAPI("channels", object{}), perMatch("bench:"))},
		{"Centrifugo API, info with N", withCentrifugo, call(serverAPI("info", object{}), has("num_channels", 1))},
		{"admin API, metrics with N", "", adminGet("/metrics", has("innkeeper_", 10))},
		{"admin API, cluster status with N", "", adminGet("/cluster", has("leader", 1))},
		{"WebSocket, occupy and vacate one beside N", "", reattach("cycle", 0)},
	}}
}

func connectionRows() wideGroup {
	const socket, absent = "Centrifugo WebSocket, connect beside N", "Centrifugo API, disconnect a user beside N"
	connecting := func(open func(*site) (interface{ Close() }, error)) preparation {
		return func(s *site) (operation, error) {
			return func() (int, error) {
				c, err := open(s)
				if err == nil {
					c.Close()
				}
				return 1, err
			}, nil
		}
	}
	fill := func(s *site) error { return centrifugoSubscribers("bench:lobby")(s, func([]byte) {}) }
	return wideGroup{"connections", 20, fill, []wideRow{
		{socket, withCentrifugo, connecting(func(s *site) (interface{ Close() }, error) { return s.user("visitor", nil) })},
		{"Ably WebSocket, connect beside N", socket, connecting(func(s *site) (interface{ Close() }, error) { return connect(s.ctx, s.addr, 4096, nil) })},
		{"Ably SSE, connect beside N", socket, func(s *site) (operation, error) {
			return func() (int, error) {
				conn, _, err := s.openStream(ablyStream("bench:lobby"))
				if err != nil {
					return 0, err
				}
				return 1, conn.Close()
			}, nil
		}},
		{"Centrifugo WebSocket, subscribe beside N", withCentrifugo, resubscribe("bench:lobby")},
		{absent, withCentrifugo, call(serverAPI("disconnect", object{"user": "absent"}), succeeds)},
		{"Centrifugo API, unsubscribe one user of N", withCentrifugo, call(serverAPI("unsubscribe", object{"user": "user-7", "channel": "bench:other"}), succeeds)},
		{"Centrifugo API, refresh one user of N", withCentrifugo, call(serverAPI("refresh", object{"user": "user-7"}), succeeds)},
		{"Centrifugo API, find one user of N", absent, call(serverAPI("connections", object{"user": "user-7"}), has("user-7", 1))},
		{"Pusher API, disconnect a user beside N", absent, sized(func(int) httpRequest {
			return pusherHTTP{}.post("/users/absent/terminate_connections", object{})
		}, succeeds)},
		{"admin API, find one user of N", absent, adminGet("/connections?app=demo&client_id=user-7", has("user-7", 1))},
		{"admin API, 10 of N", "", adminGet("/connections?limit=10", has("user-", 10))},
		{"REST, revoke a token beside N", "", call(withHeader(ablyHeader(revocableKey), http.MethodPost, "/keys/demo.revocable/revokeTokens",
			object{"targets": []string{"clientId:absent"}}), succeeds)},
	}}
}

func appRows() wideGroup {
	const one = "admin API, one of N"
	fill := func(s *site) error {
		if err := s.admin.exchange(adminRequest(http.MethodPost, "/v1/accounts", object{"id": "customer", "name": "customer"})); err != nil {
			return err
		}
		return s.sendAll(s.adminAddr, s.n, func(i int) httpRequest {
			return adminRequest(http.MethodPost, "/v1/accounts/customer/apps", object{"id": fmt.Sprint("app", i), "name": fmt.Sprint("app", i)})
		})
	}
	return wideGroup{"apps", 5, fill, []wideRow{
		{one, "", adminGet("/v1/apps/app1", has("app1", 1))},
		{"admin API, 5 of N", one, adminGet("/v1/accounts/customer/apps?limit=5", has(`"app`, 5))},
		{"admin API, rename one of N", "", func(s *site) (operation, error) {
			renames := 0
			return func() (int, error) {
				renames++
				return 1, s.admin.exchange(adminRequest(http.MethodPatch, "/v1/apps/app1", object{"name": fmt.Sprint("name-", renames)}))
			}, nil
		}},
		{"REST, publish beside N", "", call(restPublish("plain", payloadMessage), succeeds)},
		{"REST, usage statistics of one of N", one, call(restGet("/stats?limit=1"), succeeds)},
		{"admin API, usage of one of N", one, adminGet("/v1/usage?app=demo", has("demo", 1))},
		{"admin API, usage of N, per app", one, adminGet("/v1/usage?format=csv", perInput)},
		{"command line, usage of N, per app", one, cli("usage --json", perInput)},
		{"admin API, 5 of N audit entries", one, adminGet("/audit?limit=5", has("apps", 1))},
		{"admin API, metrics with N", "", adminGet("/metrics", has("innkeeper_", 10))},
		{"admin API, cluster status with N", "", adminGet("/cluster", has("leader", 1))},
	}}
}

func ruleRows() wideGroup {
	const plain, single = "publish N without a rule", "publish one per HTTP request without a rule"
	// withRule publishes to a channel that a rule selects, and waits until its target has received the messages.
	withRule := func(source, mode, channel string) preparation {
		return func(s *site) (operation, error) {
			rule := object{
				"ruleType": "http", "requestMode": mode, "target": object{"url": s.target},
				"source": object{"type": source, "channelFilter": "^" + channel + "$"},
			}
			if err := s.addRule(rule); err != nil {
				return nil, err
			}
			publish, err := inFlight(channel)(s)
			return func() (int, error) {
				if _, err := publish(); err != nil {
					return 0, err
				}
				return s.n, s.delivered.take(s.ctx, s.n)
			}, err
		}
	}
	return wideGroup{"rules", 1, nil, []wideRow{
		{plain, "", inFlight("plain")},
		{single, "", call(restPublish("plain", payloadMessage), succeeds)},
		{"publish N to a webhook, in batches", plain, withRule("channel.message", "batch", "batched")},
		{"publish N to a webhook, one per request", single, withRule("channel.message", "single", "forwarded")},
		{"publish N through a hook", single, withRule("channel.before_publish", "single", "checked")},
	}}
}
