package names

import (
	"strings"
	"testing"

	"innkeeper/transport/channelname"
)

var examples = []Name{
	{Pusher: "news", Channel: "public:news", Kind: Public},
	{Pusher: "private;x", Channel: "public:private:x", Kind: Public},
	{Pusher: "cache-a", Channel: "public:cache-a", Kind: Public, Cache: true},
	{Pusher: "private-a;b", Channel: "private:a:b", Kind: Private},
	{Pusher: "private-encrypted-cache-a", Channel: "private:encrypted-cache-a", Kind: Private, Cache: true, Encrypted: true},
	{Pusher: "presence-cache-a", Channel: "presence:cache-a", Kind: Presence, Cache: true},
	{Pusher: "private-ablyroot-chat;1", Channel: "chat:1", Kind: Private},
	{Pusher: "private-ablyroot-public;private-a", Channel: "public:private-a", Kind: Private},
}

func TestMappingInBothDirections(t *testing.T) {
	for _, want := range examples {
		if got, err := Parse(want.Pusher); got != want || err != nil {
			t.Errorf("Parse(%q) = %+v, %v; want %+v", want.Pusher, got, err, want)
		}
		if got, ok := FromChannel(want.Channel); got != want || !ok {
			t.Errorf("FromChannel(%q) = %+v, %v; want %+v", want.Channel, got, ok, want)
		}
	}
}

func TestInternalChannelsHaveNoName(t *testing.T) {
	for _, channel := range []string{UserChannel("7"), CacheMisses, "[meta]log", "public:a b", "public:a;b"} {
		if name, ok := FromChannel(channel); ok {
			t.Errorf("FromChannel(%q) = %q", channel, name.Pusher)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, n := range examples {
		f.Add(n.Pusher)
	}
	f.Add("#server-to-user-a\nb")
	f.Add("private-ablyroot-pusher-user;7")
	f.Fuzz(func(t *testing.T, text string) {
		n, err := Parse(text)
		if err != nil {
			return
		}
		if err := channelname.Validate(n.Channel); err != nil {
			t.Fatalf("%q maps to an invalid channel: %v", text, err)
		}
		if n.Kind == Public && !strings.HasPrefix(n.Channel, "public:") || (n.Kind == User) != strings.HasPrefix(n.Channel, userNamespace) {
			t.Fatalf("%q of kind %d reaches %q", text, n.Kind, n.Channel)
		}
		if n.Kind == User {
			return
		}
		if back, ok := FromChannel(n.Channel); !ok || back.Channel != n.Channel {
			t.Fatalf("%q maps to %q, and back to %+v", text, n.Channel, back)
		}
		for i := range len(text) + 1 {
			if !strings.HasPrefix(n.Channel, ChannelPrefix(text[:i])) {
				t.Fatalf("the prefix %q does not select %q", text[:i], text)
			}
		}
	})
}
