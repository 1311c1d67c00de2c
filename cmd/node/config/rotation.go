package config

import (
	"strings"

	"innkeeper/transport/centrifugo/settings"
)

// HasPreviousSecrets reports whether the app sets pusher.previous_secret, or a previous_key for Centrifugo's server API.
func (a *App) HasPreviousSecrets() bool {
	if a.Pusher != nil && a.Pusher.PreviousSecret != "" {
		return true
	}
	apis := map[string]any{} // parsing all the settings of every app would be wasteful
	for key, section := range a.Centrifugo {
		if strings.HasSuffix(strings.ToLower(key), "_api") {
			apis[key] = section
		}
	}
	var s settings.Settings
	if len(apis) > 0 {
		settings.Decode(apis, &s) // validation reports the problems
	}
	return s.HTTPAPI.PreviousKey != "" || s.GRPCAPI.PreviousKey != ""
}
