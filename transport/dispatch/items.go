package dispatch

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// itemsOf makes the items of publishes of one channel, for a rule with this source. Batched requests tell a publish in one
// item, except for that with the serial split; others tell each message in its own. Messages that ask not to be told to rules are left out, and so are annotations.
// What changes a message is told with all of it.
func itemsOf(r *Rule, site string, list []*frame.Delivery, split string) (items []Item) {
	name, field := "channel.message", "messages"
	if r.Source == SourceChannelPresence {
		name, field = "presence.message", "presence"
	}
	for _, d := range list {
		if frame.Annotations(d) {
			continue
		}
		d = frame.Full(d)
		it := Item{
			RuleItem: wire.RuleItem{Source: r.Source, Name: name, Serial: d.Serial, TimestampMs: d.TimeMs},
			ID:       d.Serial, Channel: d.Name, Field: field, Trace: d.Trace,
		}
		told := toldOf(r, d)
		most := len(told) // of an item
		if r.Ably.Single || d.Serial == split {
			most = 1
		}
		for part := range slices.Chunk(told, max(most, 1)) {
			if r.Ably.Single {
				items = append(items, single(r, it, part))
				continue
			}
			if it.Count = len(part); most < len(told) {
				it.ID = idOf(part)
			}
			it.Data = wire.AppendRuleMessages(nil, r.Ably.Encoding, d.Name, site, field, part)
			items = append(items, it)
		}
	}
	return items
}

// toldOf are the messages or members of a publish that a rule tells of.
func toldOf(r *Rule, d *frame.Delivery) (told []wire.Past) {
	n := len(d.Messages)
	if r.Source == SourceChannelPresence {
		n = len(d.Presence)
	}
	for i := range n {
		if d.Presence != nil || !skipsRule(d.Messages[i].Extras, r.ID) {
			told = append(told, wire.Past{Of: d, Index: i})
		}
	}
	return told
}

// presenceWords name what members do in headers, where bodies have a number.
var presenceWords = map[frame.PresenceAction]string{frame.Enter: "enter", frame.Leave: "leave", frame.Update: "update"}

// idOf is the id of an item with one message of a publish.
func idOf(one []wire.Past) string { return one[0].Of.Serial + ":" + strconv.Itoa(one[0].Index) }

// single is one message, or one member, for a request of its own; it is the item of the whole publish.
func single(r *Rule, it Item, one []wire.Past) Item {
	d, i := one[0].Of, one[0].Index
	it.ID, it.Count = idOf(one), 1
	it.Event, it.Message = describe(one[0])
	if !r.Ably.Plain {
		it.Data = wire.AppendHistory(nil, r.Ably.Encoding, one)
		return it
	}
	m := &frame.Message{}
	about := map[string]string{"Timestamp": strconv.FormatInt(d.TimeMs, 10), "Connection-Id": d.ConnID, "Serial": d.Serial}
	if r.Source == SourceChannelPresence {
		p := &d.Presence[i]
		m = &frame.Message{ID: p.ID, ClientID: p.ClientID, Encoding: p.Encoding, Kind: p.Kind, Data: p.Data}
		word := presenceWords[p.Action]
		about["Action"], about["Name"], about["Connection-Id"] = word, word, p.ConnID
	} else {
		m = &d.Messages[i]
		about["Name"] = m.Name
		about["Action"], about["Serial"] = strconv.Itoa(int(wire.MessageCreate)), frame.MessageSerial(d.Serial, i)
		if e := m.Edit; e != nil {
			about["Action"], about["Serial"], about["Version"] = strconv.Itoa(int(e.Action)), e.Serial, e.Version
		}
	}
	if about["Id"] = m.ID; m.ID == "" && d.ID != "" {
		about["Id"] = frame.MessageID(d.ID, i)
	}
	about["Client-Id"], about["Encoding"] = m.ClientID, m.Encoding
	for name, value := range about {
		if value == "" {
			delete(about, name)
		}
	}
	it.About, it.Payload = about, m.Data
	switch {
	case m.Encoding == "json":
		it.Type = "application/json"
	case m.Kind == frame.BinaryData:
		it.Type = "application/octet-stream"
	default:
		it.Type = "text/plain"
	}
	return it
}

// skipsRule says whether a message asks not to be told: extras.privileged.skipRule names the rule, or "*" for all.
func skipsRule(extras []byte, rule string) bool {
	privileged := frame.Privileged(extras)
	if privileged == nil {
		return false
	}
	var asked map[string]json.RawMessage // no struct, which would take keys in any case
	json.Unmarshal(privileged, &asked)
	skip := asked["skipRule"]
	var names []string
	if json.Unmarshal(skip, &names) != nil {
		names = []string{strings.Trim(string(skip), `"`)}
	}
	for _, name := range names {
		if name == "*" || name == rule {
			return true
		}
	}
	return false
}

// GapName is the name of the item that says that others are missing.
const GapName = "channel.gap"

// gapItem is the metadata of an item which reports that the publishes after a position were not delivered.
func gapItem(r *Rule, name, after string) Item {
	return Item{RuleItem: wire.RuleItem{Source: r.Source, Name: GapName, Serial: after}, ID: "gap-" + after, Channel: name, Event: Gap.String()}
}

// occupancyItem is the metadata of an item with a channel's counts.
func occupancyItem(name string, nowMs int64) Item {
	stamp := strconv.FormatInt(nowMs, 10)
	return Item{
		RuleItem: wire.RuleItem{Source: SourceChannelOccupancy, Name: SourceChannelOccupancy, Serial: "occupancy:" + stamp, TimestampMs: nowMs},
		ID:       "occupancy-" + stamp, Channel: name, Event: "occupancy",
	}
}
