package auth

import (
	"testing"
	"time"

	"innkeeper/transport/errcode"
)

func TestAssignmentToken(t *testing.T) {
	key := Key{App: "demo", ID: "worker", Secret: "s", Capability: parse(t, `{"*":["work","publish","channel-metadata"]}`), Revocable: true}
	keys, ended := NewKeys([]Key{key}), false
	keys.AssignmentEnded.Store(new(func(_ string, token uint64) bool { return ended && token == 1<<52+1 }))
	for _, channel := range []string{"feed:a", "feed:*", "*"} {
		ended = false
		credentials := Credentials{Token: AssignmentToken(&key, Assignment{Channel: channel, Fence: 1<<52 + 1}, time.Now().Add(-48*time.Hour))}
		id, err := keys.Authenticate(credentials)
		c := id.Capability
		if err != nil || !id.Passive || id.Fence() != 1<<52+1 || c.Ops(channel) != Publish|ChannelMetadata {
			t.Fatalf("%s: got %+v, %v", channel, id, err)
		}
		if c.Ops("feed:b") != 0 || c.AllowsEverywhere(ChannelMetadata) || c.AllowsPrefix("feed:", ChannelMetadata) {
			t.Errorf("the token for %s reaches other channels", channel)
		}
		ended = true
		if _, err := keys.Authenticate(credentials); err == nil || err.Code != errcode.AssignmentEnded {
			t.Errorf("the token of an ended assignment returns %v", err)
		}
	}
}

func TestAllowsPrefix(t *testing.T) {
	for _, c := range []struct {
		resource, prefix string
		want             bool
	}{
		{"*", "", true}, {"[*]*", "feed", true}, {"feed:*", "feed:", true}, {"feed:*", "feed:eu:b", true}, {"*:feed:*", "a:feed:", true},
		{"feed:*", "feed", false}, {"feed:*", "", false}, {"feed:a", "feed:a", false}, {"feed:*:a", "feed:", false}, {"*:*", "feed", false}, {"[meta]*", "", false},
	} {
		if got := parse(t, `{"`+c.resource+`":["work"]}`).AllowsPrefix(c.prefix, Work); got != c.want {
			t.Errorf("%s allows the prefix %q: %v", c.resource, c.prefix, got)
		}
	}
}
