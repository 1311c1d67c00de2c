package rest

import (
	"encoding/json"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
)

// appFixtures parses the channels that an app is created with: [{name, presence: [{clientId, data?, encoding?}]}].
func appFixtures(a *auth.App) ([]auth.ChannelFixture, *errcode.Error) {
	var in []struct {
		Name     string            `json:"name"`
		Presence []json.RawMessage `json:"presence"`
	}
	if len(a.Channels) > 0 {
		if err := json.Unmarshal(a.Channels, &in); err != nil {
			return nil, errcode.Errorf(errcode.BadBody, "channels must be an array of {name, presence}: %v", err)
		}
	}
	var list []auth.ChannelFixture
	for i := range in {
		if len(in[i].Presence) == 0 {
			continue
		}
		if err := channelname.Validate(in[i].Name); err != nil {
			return nil, err
		}
		text, _ := json.Marshal(in[i].Presence)
		messages, _, err := wire.DecodeMessages(wire.JSON, text)
		if err != nil {
			return nil, err
		}
		for j := range messages {
			messages[j].Action = wire.MessageAction(frame.Present)
			if id := messages[j].ClientID; id == "" || id == auth.Wildcard {
				return nil, errcode.Errorf(errcode.BadParamValue, "channels[%d].presence[%d] has no clientId", i, j)
			}
			if err := auth.CheckClientID(messages[j].ClientID); err != nil { // other nodes could not read it
				return nil, err
			}
		}
		members, err := wire.CanonicalPresence(messages, "")
		if err != nil {
			return nil, err
		}
		list = append(list, auth.ChannelFixture{Name: in[i].Name, Members: members})
	}
	return list, nil
}
