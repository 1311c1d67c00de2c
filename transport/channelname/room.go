package channelname

import (
	"strings"

	"innkeeper/transport/errcode"
)

// roomSuffix is what Ably Chat appends to the name of a room: all that happens in the room happens on that channel.
const roomSuffix = "::$chat"

// Room is the chat room that a channel belongs to; is says whether it belongs to one.
func Room(channel string) (room string, is bool) {
	room, is = strings.CutSuffix(channel, roomSuffix)
	return room, is && room != ""
}

// RoomChannel is the channel of a chat room, or says what is wrong with the room's name (102000).
func RoomChannel(room string) (string, *errcode.Error) {
	switch {
	case room == "":
		return "", errcode.Errorf(errcode.BadRoomName, "invalid room name: the name is empty")
	case strings.Contains(room, "::$"):
		return "", errcode.Errorf(errcode.BadRoomName, "invalid room name: %.200q contains ::$, which is reserved", room)
	case room[0] == '[':
		return "", errcode.Errorf(errcode.BadRoomName, "invalid room name: %.200q begins with '['", room)
	}
	channel := room + roomSuffix
	if err := Validate(channel); err != nil {
		return "", errcode.Errorf(errcode.BadRoomName, "invalid room name: %s", strings.TrimPrefix(err.Message, badNamePrefix))
	}
	return channel, nil
}
