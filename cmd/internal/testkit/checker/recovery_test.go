package checker

import (
	"strings"
	"testing"
	"time"
)

func TestStreamsCheck(t *testing.T) {
	second := func(n int) time.Time { return time.Unix(int64(n), 0) }
	for want, damage := range map[string]func(*Subscription){
		"":                            func(*Subscription) {},
		"offset 3 after offset 1":     func(s *Subscription) { s.Received = append(s.Received[:1], s.Received[2]) },
		"message 2 twice":             func(s *Subscription) { s.Received = append(s.Received, Publication{2, "e", 4}) },
		"lacked message 3":            func(s *Subscription) { s.Received, s.Recoveries[0].Received = s.Received[:2], 2 },
		`into epoch "other"`:          func(s *Subscription) { s.Recoveries[0].Epoch = "other" },
		"used for messages 3 and 100": func(s *Subscription) { s.Received[2].Number = 100 },
	} {
		s := Streams{Subscriptions: []Subscription{{Channel: "c", Epoch: "e", Began: second(0), Recoveries: []Recovery{{second(10), "e", 3}}}}}
		for n := 1; n <= 3; n++ {
			p := Publication{n, "e", uint64(n)}
			s.Publishes = append(s.Publishes, StreamPublish{p, "c", second(n), second(n)})
			s.Subscriptions[0].Received = append(s.Subscriptions[0].Received, p)
		}
		damage(&s.Subscriptions[0])
		if found := s.Check(); (len(found) == 0) != (want == "") || want != "" && !strings.Contains(found[0].What, want) {
			t.Errorf("got %v, want %q", found, want)
		}
	}
}
