package auth

import (
	"encoding/json"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// ChannelFixture is a channel of a provisioned app on which members are present from the beginning.
type ChannelFixture struct {
	Name    string
	Members []frame.Member // their ids and connection are to be given
}

// sandboxLimits apply to an app that is created without limits, as in Ably's sandbox.
const sandboxLimits = `{"presence":{"maxMembers":250}}`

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
