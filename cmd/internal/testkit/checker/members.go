package checker

import (
	"slices"
	"strings"
)

// Member events have the guarantees of state events, per user and channel (G11). They are therefore checked by the same code: each user
// on each channel is a pseudo-channel, which member_added occupies and member_removed vacates.

const memberSeparator = " user "

// MemberChannel names the pseudo-channel of a user on a channel.
func MemberChannel(channel, user string) string { return channel + memberSeparator + user }

// IsMemberChannel reports whether a name is that of a pseudo-channel.
func IsMemberChannel(name string) bool { return strings.Contains(name, memberSeparator) }

// AsState returns a member event as a state event of its pseudo-channel, and any other event unchanged.
func (e Event) AsState() Event {
	switch e.Type {
	case "member_added":
		e.Type = Occupied
	case "member_removed":
		e.Type = Vacated
	default:
		return e
	}
	e.Channel, e.User = MemberChannel(e.Channel, e.User), ""
	return e
}

// OfMembers returns either the events of pseudo-channels or all others.
func OfMembers(log []Event, members bool) []Event {
	return slices.DeleteFunc(slices.Clone(log), func(e Event) bool { return IsMemberChannel(e.Channel) != members })
}

var memberTerms = strings.NewReplacer(Occupied, "member_added", Vacated, "member_removed")

// LabelMembers rewrites the violations on pseudo-channels as violations of G11, in the terms of member events.
func LabelMembers(found []Violation) []Violation {
	for i, v := range found {
		if IsMemberChannel(v.Channel) && v.Promise != "G11" {
			found[i].Promise, found[i].What = "G11", memberTerms.Replace(v.What)+" (as "+v.Promise+")"
		}
	}
	return found
}
