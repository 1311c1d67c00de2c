package channelname

import (
	"strings"
	"testing"
)

func TestRoomsHaveAChannel(t *testing.T) {
	for _, room := range []string{"a", "dms:a/b", "a::b", "Größe 1", "$chat"} {
		channel, err := RoomChannel(room)
		if err != nil || channel != room+"::$chat" {
			t.Errorf("%q: %q, %v", room, channel, err)
		}
		if back, is := Room(channel); !is || back != room {
			t.Errorf("%q is the channel of room %q, %v", channel, back, is)
		}
	}
	for _, channel := range []string{"a", "::$chat", "a::$chatter", "a:$chat", ""} {
		if room, is := Room(channel); is {
			t.Errorf("%q is taken for the channel of room %q", channel, room)
		}
	}
	for _, room := range []string{"", ":a", ",a", " a", "[a", "[meta]a", "a::$chat", "a::$b", "a\nb", "\xff", strings.Repeat("a", MaxBytes)} {
		if channel, err := RoomChannel(room); err == nil || err.Code != 102000 || err.StatusCode != 400 || !strings.HasPrefix(err.Message, "invalid room name: ") {
			t.Errorf("%q: %q, %v", room, channel, err)
		}
	}
}
