package wire

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"innkeeper/channel/frame"
)

// Each function in this file appends one message and a newline. A message contains no other newline, so the output of several calls
// can be split into WebSocket frames.

// Codes of close frames and of pusher:error. Clients give up after 4000 to 4099, reconnect after a pause after 4100 to 4199, and
// reconnect immediately after 4200 to 4299.
const (
	NoCode                  = 0 // sent as null
	CodeUnknownKey          = 4001
	CodeAppDisabled         = 4003
	CodeOverQuota           = 4004
	CodeBadVersion          = 4006
	CodeUnsupportedProtocol = 4007
	CodeUnauthorized        = 4009
	CodeOverCapacity        = 4100
	CodeReconnect           = 4200
	CodeNoPong              = 4201
	CodeClientEventRate     = 4301
	CodeWatchlistTooLong    = 4302
)

// AppendEvent appends an event whose data is a string. The channel is left out if it is empty.
func AppendEvent[T string | []byte](dst []byte, event, channel string, data T) []byte {
	dst = AppendString(append(dst, `{"event":`...), event)
	if channel != "" {
		dst = AppendString(append(dst, `,"channel":`...), channel)
	}
	dst = AppendString(append(dst, `,"data":`...), data)
	return append(dst, "}\n"...)
}

// AppendEstablished appends the first message of a connection.
func AppendEstablished(dst []byte, socketID string, activityTimeoutSeconds int) []byte {
	data := `{"socket_id":"` + socketID + `","activity_timeout":` + strconv.Itoa(activityTimeoutSeconds) + "}"
	return AppendEvent(dst, "pusher:connection_established", "", data)
}

// AppendPing appends pusher:ping.
func AppendPing(dst []byte) []byte { return AppendEvent(dst, EventPing, "", "{}") }

// AppendPong appends the answer to pusher:ping.
func AppendPong(dst []byte) []byte { return AppendEvent(dst, EventPong, "", "{}") }

const eventSubscribed = "pusher_internal:subscription_succeeded"

// AppendSubscribed confirms a subscription to a channel without presence.
func AppendSubscribed(dst []byte, channel string) []byte {
	return AppendEvent(dst, eventSubscribed, channel, "{}")
}

// AppendPresenceSubscribed confirms a subscription to a presence channel. users has one member per user.
//
// The list is JSON text inside a string. It is written in its escaped form directly, which avoids a temporary copy for each subscriber.
func AppendPresenceSubscribed(dst []byte, channel string, users []frame.Member) []byte {
	size := 128 + len(channel)
	for i := range users {
		size += 2*len(users[i].ClientID) + len(users[i].Data) + 16
	}
	dst = AppendString(append(slices.Grow(dst, size), `{"event":"`+eventSubscribed+`","channel":`...), channel)
	dst = append(dst, `,"data":"{\"presence\":{\"ids\":[`...)
	for i := range users {
		if dst = appendComma(dst, i); users[i].HasNumericID() && isNumber(users[i].ClientID) {
			dst = append(dst, users[i].ClientID...)
		} else {
			dst = appendNestedString(dst, users[i].ClientID)
		}
	}
	dst = append(dst, `],\"hash\":{`...)
	var info []byte
	for i := range users {
		dst = appendNestedString(appendComma(dst, i), users[i].ClientID)
		info = AppendUserInfo(info[:0], &users[i])
		dst = appendEscaped(append(dst, ':'), info)
	}
	dst = strconv.AppendInt(append(dst, `},\"count\":`...), int64(len(users)), 10)
	return append(dst, `}}"}`+"\n"...)
}

// appendNestedString appends a JSON string within JSON text that is itself in a string.
func appendNestedString(dst []byte, s string) []byte {
	for i := range len(s) {
		if !isPlain(s[i]) {
			return appendEscaped(dst, AppendString(nil, s))
		}
	}
	return append(append(append(dst, '\\', '"'), s...), '\\', '"')
}

// AppendMemberAdded announces a user's first connection on a presence channel.
func AppendMemberAdded(dst []byte, channel string, m *frame.Member) []byte {
	data := AppendUserID([]byte(`{"user_id":`), m.ClientID, m.HasNumericID())
	data = AppendUserInfo(append(data, `,"user_info":`...), m)
	return AppendEvent(dst, "pusher_internal:member_added", channel, append(data, '}'))
}

// AppendMemberRemoved announces the end of a user's last connection on a presence channel.
func AppendMemberRemoved(dst []byte, channel string, m *frame.Member) []byte {
	data := AppendUserID([]byte(`{"user_id":`), m.ClientID, m.HasNumericID())
	return AppendEvent(dst, "pusher_internal:member_removed", channel, append(data, '}'))
}

// AppendSubscriptionCount appends the number of a channel's subscribers.
func AppendSubscriptionCount(dst []byte, channel string, count int) []byte {
	return AppendEvent(dst, "pusher_internal:subscription_count", channel, `{"subscription_count":`+strconv.Itoa(count)+"}")
}

// AppendCacheMiss reports that a cache channel has no event.
func AppendCacheMiss(dst []byte, channel string) []byte {
	return AppendEvent(dst, "pusher:cache_miss", channel, "{}")
}

// AppendSignedIn confirms a sign-in. userData is the text that the client sent.
func AppendSignedIn(dst []byte, userData string) []byte {
	return AppendEvent(dst, "pusher:signin_success", "", append(AppendString([]byte(`{"user_data":`), userData), '}'))
}

// AppendWatchlist reports whether a user on the watchlist is online.
func AppendWatchlist(dst []byte, userID string, online bool) []byte {
	state := "offline"
	if online {
		state = "online"
	}
	data := AppendString([]byte(`{"events":[{"name":"`+state+`","user_ids":[`), userID)
	return AppendEvent(dst, "pusher_internal:watchlist_events", "", append(data, "]}]}"...))
}

// AppendError appends pusher:error. Its data is an object, because the Swift client ignores errors in a string.
func AppendError(dst []byte, code int, message string) []byte {
	dst = AppendString(append(dst, `{"event":"pusher:error","data":{"message":`...), message)
	if code == NoCode {
		return append(dst, `,"code":null}}`+"\n"...)
	}
	return append(strconv.AppendInt(append(dst, `,"code":`...), int64(code), 10), "}}\n"...)
}

// AppendSubscriptionError refuses a subscription with two messages: pusher:error, which Pusher sends, and pusher:subscription_error,
// which is the only one that reaches a channel's error callback in pusher-js and Laravel Echo. An encrypted channel gets only the
// first, because Pusher's Java client tries to decrypt every event that names such a channel, and its event thread throws.
func AppendSubscriptionError(dst []byte, channel string, status int, message string) []byte {
	if strings.HasPrefix(channel, "private-encrypted-") {
		return AppendError(dst, NoCode, message)
	}
	kind := "InvalidSubscription"
	if status == 401 || status == 403 {
		kind = "AuthError"
	}
	data := AppendString([]byte(`{"type":"`+kind+`","status":`+strconv.Itoa(status)+`,"error":`), message)
	return AppendEvent(AppendError(dst, NoCode, message), "pusher:subscription_error", channel, append(data, '}'))
}

func appendComma(dst []byte, index int) []byte {
	if index == 0 {
		return dst
	}
	return append(dst, ',')
}

// AppendString appends a JSON string, without a newline. Invalid UTF-8 becomes U+FFFD, because browsers close the connection on it.
func AppendString[T string | []byte](dst []byte, s T) []byte {
	return append(appendEscaped(append(dst, '"'), s), '"')
}

// isPlain reports whether a byte is ASCII and needs no escape in a JSON string.
func isPlain(c byte) bool { return c >= ' ' && c < utf8.RuneSelf && c != '"' && c != '\\' }

// appendEscaped appends the content of a JSON string.
func appendEscaped[T string | []byte](dst []byte, s T) []byte {
	const hex = "0123456789abcdef"
	start := 0
	for i := 0; i < len(s); i++ {
		c := s[i]
		if isPlain(c) {
			continue
		}
		if c >= utf8.RuneSelf {
			if _, size := utf8.DecodeRuneInString(string(s[i:min(i+utf8.UTFMax, len(s))])); size > 1 {
				i += size - 1
				continue
			}
		}
		dst, start = append(dst, s[start:i]...), i+1
		switch {
		case c >= utf8.RuneSelf:
			dst = append(dst, "\uFFFD"...)
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
		default:
			dst = append(dst, '\\', c)
		}
	}
	return append(dst, s[start:]...)
}
