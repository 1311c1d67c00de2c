package main

import (
	"fmt"
	"net/http"
	"time"

	"innkeeper/cmd/internal/load"
)

func termsPath(channel string) string { return "/worker-groups/games/channels/" + channel }

// newTerms returns a request whose deadline is different for each i.
func newTerms(channel string, i int) httpRequest {
	deadline := time.Now().Add(time.Hour).UnixMilli() + int64(i)
	return rest(http.MethodPut, termsPath(channel), object{"deadline_ms": deadline, "data": object{"level": "cave"}})
}

func createGames(s *site) error {
	return s.api.exchange(rest(http.MethodPut, "/worker-groups/games", object{"prefix": "game:"}))
}

func termsRows() wideGroup {
	const read, cycle = "REST, one channel", "WebSocket, occupy and vacate outside the group"
	fill := func(s *site) error {
		if err := createGames(s); err != nil {
			return err
		}
		return s.sendAll(s.addr, s.n, func(i int) httpRequest { return newTerms(fmt.Sprint("game:", i), i) })
	}
	return wideGroup{"terms", 50, fill, []wideRow{
		{read, "", call(restGet("/channels/game:7"), has("game:7", 1))},
		{closing, "", closeAndOpen("lobby", object{})},
		{cycle, "", reattach("other", 0)},
		{"REST, read one of N", read, call(restGet(termsPath("game:7")), has("cave", 1))},
		{"REST, a group with N", read, call(restGet("/worker-groups/games"), has("games", 1))},
		{"admin API, the groups with N", read, adminGet("/workers?app=demo", has("games", 1))},
		{"REST, extend one of N", closing, varying(func(i int) httpRequest { return newTerms("game:7", i) }, has("deadline_ms", 1))},
		{"REST, set and remove beside N, per request", closing, varying(func(i int) httpRequest {
			if i%2 == 0 {
				return newTerms("game:visitor", i)
			}
			return rest(http.MethodDelete, termsPath("game:visitor"), nil)
		}, has("state", 1))},
		{"WebSocket, occupy and vacate one of N", cycle, reattach("game:7", 0)},
	}}
}

// queueRows measures a group without workers, in which N channels wait.
func queueRows() wideGroup {
	const read, cycle, perConnection = "REST, one channel", "WebSocket, occupy and vacate outside the group", 50
	watched := func(i int) string { return fmt.Sprint("[?jobs=state]game:", i) }
	// rotate fills the queue, and then moves its first channel to the end, which changes every position.
	rotate := func(s *site) (operation, error) {
		positions := newArrivals()
		viewers := make([]*load.Client, s.n/perConnection)
		for i := range viewers {
			var err error
			viewers[i], err = s.client(positions.counting("position"), listOf(perConnection, func(j int) string { return watched(i*perConnection + j) })...)
			if err != nil {
				return nil, err
			}
		}
		first := 0
		return func() (int, error) {
			viewer, channel := viewers[first/perConnection], watched(first)
			first = (first + 1) % s.n
			positions.received.Store(0)
			if err := viewer.Detach(s.ctx, channel); err != nil {
				return 0, err
			}
			const exactPositions = 20
			if err := positions.take(s.ctx, exactPositions); err != nil {
				return 0, err
			}
			return 1, viewer.Attach(s.ctx, channel)
		}, positions.take(s.ctx, s.n)
	}
	fill := func(s *site) error {
		if err := createGames(s); err != nil {
			return err
		}
		var err error
		s.shared, err = rotate(s)
		return err
	}
	return wideGroup{"queue positions", perConnection, fill, []wideRow{
		{read, "", call(restGet("/channels/game:7"), has("game:7", 1))},
		{cycle, "", reattach("other", 0)},
		{"REST, the position of one of N", read, call(restGet(termsPath("game:40")), has("position", 1))},
		{"REST, details of 10 of N", read, call(restGet("/worker-groups/games/details?limit=10"), has("game:", 10))},
		{"WebSocket, join and leave behind N", cycle, func(s *site) (operation, error) {
			positions := newArrivals()
			c, err := s.client(positions.counting("position"))
			return s.cycling(c, watched(s.n), func() error { return positions.take(s.ctx, 1) }), err
		}},
		{"WebSocket, the first of N leaves and joins again", "", func(s *site) (operation, error) { return s.shared, nil }},
	}}
}
