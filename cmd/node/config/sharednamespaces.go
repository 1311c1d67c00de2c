package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"innkeeper/transport/centrifugo/settings"
)

// checkSharedNamespaces checks that an app's protocols do not open each other's channels by accident.
func checkSharedNamespaces(c checker, at string, app *App) {
	switch conflict := PublicChannelsConflict(app); {
	case conflict == "":
	case nativePublicUse(app) != "":
		c.bad(at+".public_channels", "%s", conflict)
	default: // Running clusters may have such a file, and must be able to restart.
		c.warn(at+".public_channels", "%s; until then, public channels are off", conflict)
	}
}

// PublicChannelsConflict explains why an app needs an explicit pusher.public_channels setting that it does not have. It returns "" if there
// is no such conflict.
func PublicChannelsConflict(app *App) string { return publicConflict(app, centrifugoOptions(app)) }

func publicConflict(app *App, options namespaceOptions) string {
	if app.Pusher == nil || app.Pusher.PublicChannels != nil {
		return ""
	}
	use := nativePublicUse(app)
	if use == "" && options("public") != nil {
		use = `the app's Centrifugo settings cover the channels that start with "public:"`
	}
	if use == "" {
		return ""
	}
	return fmt.Sprintf("must be set, because %s: with true, anyone who knows the Pusher key can subscribe to the channels "+
		"that start with \"public:\"; with false, Pusher clients can use only private and presence channels", use)
}

// nativePublicUse describes a namespace or a key that refers to the namespace public, or returns "".
func nativePublicUse(app *App) string {
	if slices.ContainsFunc(app.Namespaces, func(n Namespace) bool { return n.ID == "public" }) {
		return "the app has a namespace named public"
	}
	for _, k := range app.Keys {
		for _, resource := range slices.Sorted(maps.Keys(k.Capability)) {
			if name := resource[strings.IndexByte(resource, ']')+1:]; strings.HasPrefix(name, "public:") || strings.HasPrefix(resource, "public:") {
				return fmt.Sprintf("a key of the app has a capability for %q", resource)
			}
		}
	}
	return ""
}

// namespaceOptions returns the Centrifugo options that apply to the channels of a namespace, or nil if Centrifugo clients cannot use them.
// With a namespace_boundary other than the colon, these are the options of channels without a namespace.
type namespaceOptions func(namespace string) *settings.ChannelOptions

// centrifugoOptions parses the app's Centrifugo section when the result is first called.
func centrifugoOptions(app *App) namespaceOptions {
	parse := sync.OnceValues(func() (*settings.Settings, []settings.Problem) { return settings.Parse(app.Centrifugo) })
	return func(namespace string) (options *settings.ChannelOptions) {
		if app.Centrifugo == nil {
			return nil
		}
		if s, problems := parse(); len(problems) == 0 { // otherwise the section is not served
			options, _, _ = s.ChannelOptions(namespace + ":")
		}
		return options
	}
}
