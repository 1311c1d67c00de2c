package auth

import (
	"fmt"
	"testing"
)

// joined returns every name of one to n segments.
func joined(n int, segments ...string) (names []string) {
	if n == 0 {
		return nil
	}
	for _, first := range segments {
		names = append(names, first)
		for _, rest := range joined(n-1, segments...) {
			names = append(names, first+":"+rest)
		}
	}
	return names
}

func tokenCapability(t *testing.T, text string) Capability {
	t.Helper()
	c, err := parseTokenCapability(text)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestChatResourceGrantsOnlyRooms(t *testing.T) {
	c := tokenCapability(t, `{"[chat]*":["history"],"[chat]a":["publish"],"[chat]b:*":["presence"]}`).Intersect(AllowAll())
	for name, want := range map[string]OpSet{
		"a::$chat": History | Publish, "b::$chat": History, "b:c::$chat": History | Presence,
		"a": 0, "b:c": 0, "[chat]a": 0, "[meta]a::$chat": 0, "a::$space": 0,
	} {
		if got := c.Ops(name); got != want {
			t.Errorf("%s allows %q, want %q", name, got, want)
		}
	}
	if c.AllowsEverywhere(History) || c.AllowsPrefix("b:", History) {
		t.Error("a [chat] resource allows an operation on all channels")
	}
}

func TestChatResourceStaysWithinEveryKey(t *testing.T) {
	for _, rooms := range joined(2, "a", "*") {
		asked := tokenCapability(t, fmt.Sprintf(`{"[chat]%s":["publish","history"]}`, rooms))
		for _, pattern := range joined(3, "a", "b", "*") {
			for _, form := range []string{"%s", "[*]%s", "[meta]%s", "%s::$chat", "%s::*", "%s:$chat"} {
				key := parse(t, fmt.Sprintf(`{"`+form+`":["publish","presence"]}`, pattern))
				issued := tokenCapability(t, asked.Intersect(key).String())
				used := issued.Intersect(key)
				for _, room := range joined(4, "a", "b") {
					for _, name := range []string{room, room + "::$chat"} {
						if want := asked.Ops(name) & key.Ops(name); issued.Ops(name) != want || used.Ops(name) != want {
							t.Fatalf("%s with the key %s is %s, and %s in use; want %q on %s", asked, key, issued, used, want, name)
						}
					}
				}
			}
		}
	}
}

func TestNameDoesNotBecomeQualifier(t *testing.T) {
	key := parse(t, `{"*:*:*":["*"],"[meta]*":["*"]}`)
	for _, resource := range []string{"[chat][*]a:*", "[chat][meta]a:*", "[chat][unknown]a:*", "[chat][a:*", "[*][meta]a:*"} {
		asked := tokenCapability(t, fmt.Sprintf(`{%q:["*"]}`, resource))
		issued := tokenCapability(t, asked.Intersect(key).String())
		for _, name := range []string{"a:b::$chat", "[meta]a:b::$chat"} {
			if issued.Ops(name) != 0 {
				t.Errorf("%s is issued as %s, which grants %s", asked, issued, name)
			}
		}
	}
}
