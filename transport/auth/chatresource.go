package auth

import "slices"

// kindChat is the qualifier of resources that match only chat rooms, by the room's name. Only tokens may use it.
const kindChat = "chat"

// roomSegments follow a room's name in the name of its channel.
var roomSegments = []string{"", "$chat"}

// appendRooms appends the rules for the rooms that match both a [chat] pattern and an ordinary one. The latter can match either a room's
// name or its channel's.
func appendRooms(list []rule, rooms, ordinary []string, ops OpSet) []rule {
	if both, ok := overlapSegments(rooms, ordinary); ok {
		list = append(list, newRule(kindChat, both, ops))
	}
	if rooms[len(rooms)-1] != "*" {
		// Exactly one pattern describes the channels of these rooms.
		if both, ok := overlapSegments(slices.Concat(rooms, roomSegments), ordinary); ok {
			list = append(list, newRule(kindChat, both[:len(rooms)], ops))
		}
		return list
	}
	// A pattern matches only the channel's name if it is one or two segments longer than the room's.
	for n := max(len(rooms), len(ordinary)-len(roomSegments)); n < len(ordinary); n++ {
		channels := slices.Concat(rooms, slices.Repeat([]string{"*"}, n-len(rooms)), roomSegments)
		if both, ok := overlapSegments(channels, ordinary); ok {
			list = append(list, newRule("", both, ops))
		}
	}
	return list
}
