package main

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"
)

const closing = "REST, close and open a channel, per request"

// closeAndOpen closes a channel and opens it again, in turns.
func closeAndOpen(channel string, body object) preparation {
	return varying(func(i int) httpRequest {
		return rest(http.MethodPost, "/channels/"+channel+[]string{"/close", "/open"}[i%2], body)
	}, succeeds)
}

// visiting connects and disconnects the user that name returns for each visit.
func visiting(name func(visit int) string) preparation {
	return func(s *site) (operation, error) {
		visits := 0
		return func() (int, error) {
			visits++
			c, err := s.user(name(visits), nil)
			if err == nil {
				c.Close()
			}
			return 1, err
		}, nil
	}
}

func fillRoom(s *site) error { return centrifugoSubscribers("room:large")(s, func([]byte) {}) }

func userRows() wideGroup {
	const read, usage = "REST, an empty channel", "admin API, usage of a day"
	const connect = "connect a returning user beside N"
	returning := visiting(func(int) string { return "visitor" })
	// allUsers expects a field whose value is the size of the input.
	allUsers := func(field string) expectation {
		return func(s *site, response []byte) (int, error) {
			return has(fmt.Sprintf("%q:%d", field, s.n), 1)(s, bytes.ReplaceAll(response, []byte(" "), nil))
		}
	}
	today := time.Now().UTC().Format(time.DateOnly)
	limit := func(s *site) error {
		return s.admin.exchange(adminRequest(http.MethodPatch, "/v1/apps/demo/limits", object{"userConnections": object{"hard": 2 * s.n}}))
	}
	manyTabs := func(s *site) error {
		for range s.n / 10 {
			c, err := s.user("visitor", nil)
			if err != nil {
				return err
			}
			s.onClose(c.Close)
		}
		return nil
	}
	return wideGroup{"users", 30, fillRoom, []wideRow{
		{read, "", call(restGet("/channels/empty"), has("presenceUsers", 1))},
		{"REST, presenceUsers of N", read, call(restGet("/channels/room:large"), allUsers("presenceUsers"))},
		{usage, "", adminGet("/v1/usage?app=demo&start="+today+"&end="+today, has("demo", 1))},
		{"admin API, N active users", usage, whenReady(adminGet("/v1/usage?app=demo", allUsers("active")))},
		{connect, "", returning},
		{"connect a new user beside N", connect, visiting(func(visit int) string { return fmt.Sprint("newcomer-", visit) })},
		{"connect with userConnections beside N", connect, after(limit, returning)},
		{"connect with userConnections and N/10 own connections", connect, after(limit, after(manyTabs, returning))},
		{closing, "", closeAndOpen("other", object{})},
		{"REST, remove and admit a user beside N, per request", closing, closeAndOpen("room:large", object{"client_id": "absent"})},
		{"admin API, a channel of N", read, adminGet("/channel?app=demo&channel=room:large", has("room:large", 1))},
	}}
}

func removalRows() wideGroup {
	const subscribe, show = "subscribe to another channel", "admin API, another channel"
	fill := func(s *site) error {
		return s.sendAll(s.addr, s.n, func(i int) httpRequest {
			return rest(http.MethodPost, "/channels/room:large/close", object{"client_id": fmt.Sprint("troll-", i)})
		})
	}
	return wideGroup{"removed users", 30, fill, []wideRow{
		{closing, "", closeAndOpen("other", object{})},
		{"REST, remove and admit one beside N, per request", closing, closeAndOpen("room:large", object{"client_id": "absent"})},
		{subscribe, "", resubscribe("room:other")},
		{"subscribe beside N", subscribe, resubscribe("room:large")},
		{show, "", adminGet("/channel?app=demo&channel=room:other", has("room:other", 1))},
		{"admin API, a channel with N", show, adminGet("/channel?app=demo&channel=room:large", has("troll-", 30))},
	}}
}

func presencePageRows() wideGroup {
	const count = "Centrifugo API, count N"
	ten := has(`"user":`, 10)
	// secondPage reads the page that follows the first one.
	secondPage := func(ordered bool) preparation {
		return func(s *site) (operation, error) {
			params := object{"channel": "room:large", "limit": 10, "ordered": ordered}
			if err := s.eventually(call(serverAPI("presence", params), has(`"next_cursor":"`, 1))); err != nil {
				return nil, err
			}
			_, cursor, _ := strings.Cut(string(s.api.response()), `"next_cursor":"`)
			params["cursor"], _, _ = strings.Cut(cursor, `"`)
			return s.repeating(s.api, serverAPI("presence", params), ten), nil
		}
	}
	// Earlier releases reject this option, so it is not part of every node's file.
	allowOrder := func(s *site) error {
		err := s.node.Edit(func(text string) string {
			return strings.Replace(text, `"presence":true}`, `"presence":true,"presence_ordered":true}`, 1)
		})
		if err != nil {
			return err
		}
		return s.node.Signal(syscall.SIGHUP)
	}
	return wideGroup{"pages of presence", 30, fillRoom, []wideRow{
		{count, "", call(serverAPI("presence_stats", object{"channel": "room:large"}), has("num_users", 1))},
		{"Centrifugo API, the first 10 of N", count, call(serverAPI("presence", object{"channel": "room:large", "limit": 10}), ten)},
		{"Centrifugo API, the next 10 of N", count, secondPage(false)},
		{"Centrifugo API, the next 10 of N, ordered", count, after(allowOrder, secondPage(true))},
	}}
}
