package history

import (
	"strconv"
	"testing"

	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
)

func TestAnnotatedMessagesOfOneDeliveryAreBounded(t *testing.T) {
	large := &frame.Message{Name: "m", Kind: frame.StringData, Data: make([]byte, 60_000)}
	d := &frame.Delivery{}
	for i := range 100 { // two annotations of each message
		edit := &frame.Edit{Action: frame.Annotate, Type: "a:total.v1", Serial: strconv.Itoa(i / 2), Summary: []byte("{}"), Whole: large}
		d.Messages = append(d.Messages, frame.Message{Edit: edit})
	}
	limitAnnotated(d.Messages)
	if size := messagesSize(d.Messages); size > 2*annotatedBytes {
		t.Errorf("the delivery has %d bytes", size)
	}
	summaries := annotations.Summaries(d).Messages
	if len(summaries) != 50 || len(summaries[49].Data) != len(large.Data) {
		t.Fatalf("%d summaries, or the last one lacks its data", len(summaries))
	}
	for i := range summaries {
		if summaries[i].Name != "m" {
			t.Errorf("summary %d has the name %q", i, summaries[i].Name)
		}
	}
}
