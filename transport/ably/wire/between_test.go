package wire

import (
	"reflect"
	"strings"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// TestAcceptedTextsFitIntoFrames: whatever a client sends as one of the texts of a message is refused, or the channel's owner can read
// it on another node. A frame that an owner cannot read ends the link to it.
func TestAcceptedTextsFitIntoFrames(t *testing.T) {
	long := strings.Repeat("x", 2*frame.TextMax)
	tooLarge := errcode.New(errcode.TooLarge) // as the gateway refuses it
	data := Message{Shape: ShapeString, Data: []byte("x")}
	changed, annotation, member := data, data, data
	changed.Action, changed.Serial = MessageUpdate, "s"
	annotation.Type, annotation.MessageSerial = "a:total.v1", "s"
	member.Action = MessageAction(frame.Enter)
	publish := func(canonical func([]Message) ([]frame.Message, string, *errcode.Error)) func(Message) (frame.ToOwner, *errcode.Error) {
		return func(m Message) (frame.ToOwner, *errcode.Error) {
			messages, id, err := canonical([]Message{m})
			if frame.Size(messages) > frame.TextMax {
				err = tooLarge
			}
			return &frame.Publish{ID: id, Messages: messages}, err
		}
	}
	for what, of := range map[string]struct {
		message Message
		read    func(Message) (frame.ToOwner, *errcode.Error)
	}{
		"message":    {data, publish(Canonical)},
		"change":     {changed, publish(Canonical)},
		"annotation": {annotation, publish(CanonicalAnnotations)},
		"member": {member, func(m Message) (frame.ToOwner, *errcode.Error) {
			members, err := CanonicalPresence([]Message{m}, "conn")
			if MembersSize(members) > frame.TextMax {
				err = tooLarge
			}
			return &frame.PresenceChange{ConnID: "conn", Members: members}, err
		}},
	} {
		tried := 0
		for i := range reflect.TypeFor[Message]().NumField() {
			m := of.message
			field := reflect.ValueOf(&m).Elem().Field(i)
			if field.Kind() != reflect.String {
				continue
			}
			tried++
			field.SetString(long)
			order, err := of.read(m)
			if err != nil {
				continue
			}
			if _, err := frame.DecodeToOwner(frame.AppendToOwner(nil, order)); err != nil {
				t.Errorf("%s with a long %s: accepted, and then %v", what, reflect.TypeFor[Message]().Field(i).Name, err)
			}
		}
		if tried < 10 {
			t.Errorf("%d texts of a message were tried", tried)
		}
	}
}
