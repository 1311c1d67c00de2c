package hook

import (
	"encoding/json"
	"errors"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/dispatch"
)

// chatMessage is the name of chat messages on a room's channel.
const chatMessage = "chat.message"

// ablyProtocol is the format of Ably's before-publish rules: one request for each message, in the form of a chat message.
type ablyProtocol struct{}

type ablyRequest struct {
	Source  string      `json:"source"`
	App     string      `json:"appId"`
	Room    string      `json:"room"`
	Site    string      `json:"site"`
	Rule    string      `json:"ruleId"`
	Message ablyMessage `json:"message"`
}

type ablyMessage struct {
	ClientID  string          `json:"clientId"`
	Text      string          `json:"text"`
	Metadata  json.RawMessage `json:"metadata"`
	Headers   json.RawMessage `json:"headers"`
	UserClaim string          `json:"userClaim,omitempty"`
}

func (ablyProtocol) requests(r *dispatch.Rule, site string, _ *auth.Identity, p *frame.Publish) (list []request) {
	room, inRoom := channelname.Room(p.Name)
	source := "chat.message"
	if !inRoom {
		room, source = p.Name, dispatch.SourceChannelMessage
	}
	for i, m := range p.Messages {
		message := ablyMessageOf(&m, inRoom)
		switch {
		case m.Edit == nil && inRoom && m.Name != chatMessage: // typing indicators and room reactions
		case m.Edit != nil && m.Edit.Annotates():
		case m.Edit != nil && m.Edit.Action == frame.MessageDelete && message.Text == "":
		default:
			list = append(list, request{
				body: marshal(ablyRequest{source, r.App, room, site, r.ID, message}), first: i,
				decode: func(response []byte) (verdict, error) { return decodeAbly(response, m, inRoom) },
			})
		}
	}
	return list
}

// ablyMessageOf uses the whole payload as the text unless it is a chat message, so that no content bypasses the hook.
func ablyMessageOf(m *frame.Message, inRoom bool) ablyMessage {
	extras := objectOf(m.Extras)
	out := ablyMessage{ClientID: m.ClientID, Text: string(m.Data), Metadata: objectOrEmpty(nil), Headers: objectOrEmpty(extras["headers"])}
	out.UserClaim, _ = stringOf(extras["userClaim"])
	if data := objectOf(m.Data); inRoom && data != nil {
		if text, ok := stringOf(data["text"]); ok || len(data) == 0 {
			out.Text, out.Metadata = text, objectOrEmpty(data["metadata"])
		}
	}
	return out
}

func objectOrEmpty(raw json.RawMessage) json.RawMessage {
	if objectOf(raw) == nil {
		return json.RawMessage("{}")
	}
	return raw
}

// decodeAbly parses a verdict. Its optional message replaces text, metadata and headers as a whole.
func decodeAbly(response []byte, m frame.Message, inRoom bool) (verdict, error) {
	v, fields, err := decodeAction(response, "rejectionDetail")
	if err != nil || v.reject || isNull(fields["message"]) {
		return v, err
	}
	message := objectOf(fields["message"])
	text, _ := stringOf(message["text"])
	if text == "" {
		return v, errors.New("message.text must be a non-empty string")
	}
	if metadata := message["metadata"]; !isNull(metadata) && objectOf(metadata) == nil {
		return v, errors.New("message.metadata must be an object")
	}
	if err := setHeaders(&m, message["headers"]); err != nil {
		return v, err
	}
	switch m.Kind, m.Data = frame.StringData, []byte(text); {
	case inRoom:
		m.Data, m.Encoding = marshal(object{"text": message["text"], "metadata": objectOrEmpty(message["metadata"])}), "json"
	case m.Encoding != "json" || !json.Valid(m.Data):
		m.Encoding = ""
	}
	v.messages = []frame.Message{m}
	return v, nil
}
