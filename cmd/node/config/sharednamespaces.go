package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"innkeeper/transport/centrifugo/settings"
)

// sharedNamespaces checks that an app's protocols do not open each other's channels by accident.
func (c checker) sharedNamespaces(at string, app *App) {
	switch conflict := PublicChannelsConflict(app); {
	case conflict == "":
	case nativePublicUse(app) != "":
		c.bad(at+".public_channels", "%s", conflict)
	default: // Running clusters may have such a file, and must be able to restart.
		c.warn(at+".public_channels", "%s; until then, public channels are off", conflict)
	}
	for _, namespace := range []string{"private", "presence", "pusher-user"} {
		if o := centrifugoOptions(app, namespace); o != nil && (o.SubscribeForClient || o.PublishForClient) {
			c.warn(at, "Centrifugo clients can use the channels that start with %q without a Pusher signature; "+
				"turn off allow_subscribe_for_client and allow_publish_for_client for them, or use separate apps", namespace+":")
		}
	}
}

// PublicChannelsConflict explains why an app needs an explicit pusher.public_channels setting that it does not have. It returns "" if there
// is no such conflict.
func PublicChannelsConflict(app *App) string {
	if app.Pusher == nil || app.Pusher.PublicChannels != nil {
		return ""
	}
	use := nativePublicUse(app)
	if use == "" && centrifugoOptions(app, "public") != nil {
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

// centrifugoOptions returns the Centrifugo options that apply to the channels of a namespace, or nil if Centrifugo clients cannot use them.
// With a namespace_boundary other than the colon, these are the options of channels without a namespace.
func centrifugoOptions(app *App, namespace string) *settings.ChannelOptions {
	if app.Centrifugo == nil {
		return nil
	}
	s, problems := settings.Parse(app.Centrifugo)
	if len(problems) > 0 {
		return nil // the section is not served
	}
	options, _, _ := s.ChannelOptions(namespace + ":")
	return options
}
