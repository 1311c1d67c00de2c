package capability

import "testing"

func TestFirstMatchingRuleDecides(t *testing.T) {
	set, err := Compile([]Rule{
		{Channels: []string{"news:secret", "a*"}},
		{Channels: []string{"news:*", "*:x*x"}, Match: "wildcard", Allow: []string{"sub", "hst", "unknown"}},
		{Channels: []string{`^user_\d+$`}, Match: "regex", Allow: []string{"pub", "prs"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for channel, want := range map[string]Ops{
		"news:secret": 0, "news:a:b": Subscribe | History, "news": 0, "b:xx": Subscribe | History, "b:x": 0, "a:xx": Subscribe | History,
		"user_1": Publish | Presence, "user_1a": 0,
	} {
		if got := set.Ops(channel); got != want {
			t.Errorf("%s: %04b, want %04b", channel, got, want)
		}
	}
	if _, err := Compile([]Rule{{Channels: []string{"("}, Match: "regex"}}); err == nil {
		t.Error("an invalid expression was accepted")
	}
}
