package backend

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

// occupancy is one period in which a channel is occupied. The zero value stands for a vacant channel.
type occupancy struct {
	Channel string `json:"channel"`
	Seq     uint64 `json:"seq"`
	SinceMs int64  `json:"since_ms"`
}

// channelState is a decoded value of [Positions].
type channelState struct {
	ids []string // the latest event ID of each origin, newest first

	// Only a receiver with a key stores the other fields.
	scope     string // identifies the app and the rule, which the key does not reveal
	floor     uint64 // a listing has replaced the events up to this seq
	occupancy occupancy
}

func scopeOf(e Event) string { return positionKey(Event{App: e.App, Rule: e.Rule})[:12] }

func isStateEvent(e Event) bool { return e.Type == "occupied" || e.Type == "vacated" }

// parseState trusts the state only in the first word. A position that version 0.6 has stored can have later event IDs before it.
func parseState(text string) (s channelState) {
	words := strings.Fields(text)
	if strings.HasPrefix(text, "=") {
		var name string
		_, _ = fmt.Sscan(strings.ReplaceAll(words[0][1:], ",", " "), &s.scope, &s.floor, &s.occupancy.Seq, &s.occupancy.SinceMs, &name) // a vacant channel has no name
		channel, _ := base64.StdEncoding.DecodeString(name)
		s.occupancy.Channel = string(channel)
	}
	s.ids = slices.DeleteFunc(words, func(id string) bool { return positionOf(id).origin == "" })
	return s
}

func (s channelState) String() string {
	ids, o := strings.Join(s.ids, " "), s.occupancy
	if s.scope == "" {
		return ids
	}
	return fmt.Sprintf("=%s,%d,%d,%d,%s %s", s.scope, s.floor, o.Seq, o.SinceMs, base64.StdEncoding.EncodeToString([]byte(o.Channel)), ids)
}

func (s channelState) occupied() bool { return s.occupancy.Seq != 0 }

// latest returns the position of the last event, or the zero value.
func (s channelState) latest() position {
	if len(s.ids) == 0 {
		return position{}
	}
	return positionOf(s.ids[0])
}

// withLatest returns the IDs after an event.
func (s channelState) withLatest(eventID string) []string {
	origin, ids := positionOf(eventID).origin, []string{eventID}
	for _, id := range s.ids {
		if positionOf(id).origin != origin && len(ids) < maxOrigins {
			ids = append(ids, id)
		}
	}
	return ids
}

// advance returns the state after an event that has a position, and whether that event is new.
func (s channelState) advance(e Event, reconciles bool) (next channelState, isNew bool) {
	at := positionOf(e.ID)
	for _, id := range s.ids {
		if last := positionOf(id); last.origin == at.origin && (at.major < last.major || at.major == last.major && at.minor <= last.minor) {
			return s, false
		}
	}
	next.ids = s.withLatest(e.ID)
	if !reconciles || !isStateEvent(e) {
		return next, true
	}
	next.scope, next.floor = scopeOf(e), s.floor
	if e.Type == "occupied" {
		next.occupancy = occupancy{e.Channel, e.Seq, e.TimeMs}
	}
	return next, e.Seq > s.floor
}
