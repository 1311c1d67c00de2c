package auth

import (
	"encoding/json"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// ChannelFixture is a channel of a provisioned app on which members are present from the beginning.
type ChannelFixture struct {
	Name    string
	Members []frame.Member // their ids and connection are to be given
}

// Fixtures are the channels that the app was made with: [{name, presence: [{clientId, data?, encoding?}]}].
func (a *App) Fixtures() ([]ChannelFixture, *errcode.Error) {
	var in []struct {
		Name     string            `json:"name"`
		Presence []json.RawMessage `json:"presence"`
	}
	if len(a.Channels) > 0 {
		if err := json.Unmarshal(a.Channels, &in); err != nil {
			return nil, errcode.Errorf(errcode.BadBody, "channels has to be an array of {name, presence}: %v", err)
		}
	}
	var list []ChannelFixture
	for i := range in {
		if len(in[i].Presence) == 0 {
			continue
		}
		if err := wire.ValidateName(in[i].Name); err != nil {
			return nil, err
		}
		text, _ := json.Marshal(in[i].Presence)
		messages, _, err := wire.DecodeMessages(wire.JSON, text)
		if err != nil {
			return nil, err
		}
		for j := range messages {
			messages[j].Action = wire.MessageAction(frame.Present)
			if id := messages[j].ClientID; id == "" || id == Wildcard {
				return nil, errcode.Errorf(errcode.BadParamValue, "channels[%d].presence[%d] has no clientId", i, j)
			}
			if err := CheckClientID(messages[j].ClientID); err != nil { // other nodes could not read it
				return nil, err
			}
		}
		members, err := wire.CanonicalPresence(messages, "", wire.CanonicalOptions{})
		if err != nil {
			return nil, err
		}
		list = append(list, ChannelFixture{in[i].Name, members})
	}
	return list, nil
}

// PresenceMembers is how many members a channel of the app has at most, nil where it was not made with its own limit:
// limits.presence.maxMembers.
func (a *App) PresenceMembers() (*int, *errcode.Error) {
	var in struct {
		Presence struct {
			MaxMembers *int `json:"maxMembers"`
		} `json:"presence"`
	}
	if len(a.Limits) > 0 {
		if err := json.Unmarshal(a.Limits, &in); err != nil {
			return nil, errcode.Errorf(errcode.BadBody, "limits cannot be read: %v", err)
		}
	}
	if n := in.Presence.MaxMembers; n != nil && (*n < 1 || *n > 100_000) {
		return nil, errcode.Errorf(errcode.BadParamValue, "limits.presence.maxMembers is %d; it must be from 1 to 100000", *n)
	}
	return in.Presence.MaxMembers, nil
}
