package names

import "strings"

// TranslatePrefix is for settings that take a prefix of Innkeeper channels. If prefix may be the start of Pusher names instead, it
// returns the prefix of their Innkeeper channels, and otherwise "". evident is false for the start of a public channel's name, which
// looks like that of any channel without a namespace.
func TranslatePrefix(prefix string) (translated string, evident bool) {
	if id, ok := strings.CutPrefix(prefix, UserPrefix); ok {
		return UserChannel(id), true
	}
	if checkCharacters(prefix) != nil {
		return "", false
	}
	if prefix == rootPrefix {
		return "", false // every channel has such a name
	}
	if strings.HasPrefix(prefix, "private-") || strings.HasPrefix(prefix, "presence-") {
		return SearchText(prefix), true
	}
	for _, namespace := range []string{"public:", "private:", "presence:", userNamespace} {
		if strings.HasPrefix(namespace, prefix) {
			return "", false
		}
	}
	return ChannelPrefix(prefix), false
}
