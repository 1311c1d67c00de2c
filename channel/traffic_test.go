package channel

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
)

func TestTrafficFollowsTheLastWindow(t *testing.T) {
	var c trafficCounter
	messages := []frame.Message{{Name: "n", Data: []byte("123456789")}, {Data: []byte("1234567890")}}
	now := time.Hour
	for i := range 600 { // 20 messages per second for a minute
		now += 100 * time.Millisecond
		c.add(now, messages)
		want := uint64(2 * min(i+1, 100))
		if got := c.recent(now); got.Messages < want || got.Messages > want+2 || got.Bytes != 10*got.Messages {
			t.Fatalf("after %d publishes: %+v, want about %d messages of 10 bytes", i+1, got, want)
		}
	}
	if got := c.recent(now + frame.TrafficWindow/2); got.Messages < 98 || got.Messages > 102 {
		t.Errorf("half a window after the last publish: %+v, want about 100 messages", got)
	}
	if got := c.recent(now + 2*frame.TrafficWindow); got != (frame.Traffic{}) {
		t.Errorf("two windows after the last publish: %+v, want none", got)
	}
	c.add(now+time.Hour, messages)
	if got := c.recent(now + time.Hour); got != (frame.Traffic{Messages: 2, Bytes: 20}) {
		t.Errorf("after a pause: %+v, want only the new publish", got)
	}
}

func TestRefusedPublishesAreNoTraffic(t *testing.T) {
	st := newStand(t, Settings{VacateDelay: time.Second, IdleClose: time.Minute, MessageRate: 5})
	var accepted uint64
	for range 100 {
		in := pub(gwA)
		in.Publish.Messages = []frame.Message{{Data: []byte("x")}}
		for _, e := range st.s.Step(st.now, in, nil) {
			if answer, ok := e.Message.(*frame.Published); ok && answer.Refusal == frame.Accepted {
				accepted++
			}
		}
	}
	if got := st.s.Traffic(st.now.Since); accepted == 0 || accepted == 100 || got.Messages != accepted {
		t.Errorf("traffic is %+v after %d of 100 publishes were accepted", got, accepted)
	}
}
