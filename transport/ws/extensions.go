package ws

import (
	"iter"
	"slices"
	"strings"
)

const (
	extensionsHeader = "Sec-Websocket-Extensions"
	// deflateResponse forbids context takeover in both directions. A server may do so even if the client has not offered it (RFC 7692,
	// section 7.1.1).
	deflateResponse = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
)

var windowBits = []string{"8", "9", "10", "11", "12", "13", "14", "15"}

// negotiateDeflate returns the response to the first acceptable offer of permessage-deflate in the lines of a request's
// Sec-WebSocket-Extensions header, or "" if there is none.
func negotiateDeflate(lines []string) string {
	for _, line := range lines {
		for offer := range splitUnquoted(line, ',') {
			if response := acceptOffer(offer); response != "" {
				return response
			}
		}
	}
	return ""
}

// acceptOffer returns "" for another extension, and for an offer with an unknown, repeated or invalid parameter.
func acceptOffer(offer string) (response string) {
	var seen []string
	for item := range splitUnquoted(offer, ';') {
		name, value, hasValue := strings.Cut(item, "=")
		name, value = strings.ToLower(trimSpace(name)), unquote(trimSpace(value))
		valid := false
		switch {
		case len(seen) == 0:
			valid, response = name == "permessage-deflate" && !hasValue, deflateResponse
		case name == "server_no_context_takeover", name == "client_no_context_takeover":
			valid = !hasValue
		case name == "client_max_window_bits":
			valid = !hasValue || slices.Contains(windowBits, value)
		case name == "server_max_window_bits":
			// Frames are shared with other clients, so they cannot be compressed with a smaller window for this one.
			valid, response = value == "15", deflateResponse+"; server_max_window_bits=15"
		}
		if !valid || slices.Contains(seen, name) {
			return ""
		}
		seen = append(seen, name)
	}
	return response
}

// splitUnquoted splits s at each separator that is not in a quoted string (RFC 9110, section 5.6.4).
func splitUnquoted(s string, separator byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		start, quoted := 0, false
		for i := 0; i < len(s); i++ {
			switch {
			case s[i] == '"':
				quoted = !quoted
			case s[i] == '\\' && quoted:
				i++
			case s[i] == separator && !quoted:
				if !yield(s[start:i]) {
					return
				}
				start = i + 1
			}
		}
		yield(s[start:])
	}
}

func trimSpace(s string) string { return strings.Trim(s, " \t") }

func unquote(s string) string {
	if len(s) >= 2 && s[0] == '"' && s[len(s)-1] == '"' {
		return s[1 : len(s)-1]
	}
	return s
}
