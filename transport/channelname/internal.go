package channelname

import (
	"strings"
	"unicode/utf8"

	"innkeeper/transport/errcode"
)

// InternalPrefix starts the names of the channels that nodes use for their own purposes.
const InternalPrefix = ":pusher:"

// IsInternal reports whether a channel is one that no client or backend may use.
func IsInternal(channel string) bool { return strings.HasPrefix(channel, InternalPrefix) }

// CheckAccessible refuses the channels that are unavailable in every dialect. Each dialect may restrict names further.
func CheckAccessible(channel string) *errcode.Error {
	switch {
	case channel == "":
		return badName("the name is empty")
	case !utf8.ValidString(channel):
		return badName("the name is not valid UTF-8")
	case IsInternal(channel):
		return badName("names that start with %q are reserved for internal channels", InternalPrefix)
	}
	return nil
}
