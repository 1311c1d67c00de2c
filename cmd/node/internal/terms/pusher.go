package terms

import (
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"
	"time"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin/control/provision"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/pusher"
	"innkeeper/transport/pusher/names"
	"innkeeper/transport/pusher/webhook"
	"innkeeper/transport/web/redact"
)

// PusherApps returns the apps that serve Pusher's protocol.
func PusherApps(apps []DialectApp) (list []pusher.App) {
	for _, a := range apps {
		p := a.Pusher
		if p == nil {
			continue
		}
		app := pusher.App{
			ID: a.ID, PusherID: p.AppID, Key: p.Key, Secret: p.Secret, PreviousSecret: p.PreviousSecret, Disabled: a.Disabled || a.Deleting, InFile: a.InFile,
			PublicChannels: publicAccess(p.PublicChannels, a.PublicConflict), PublicConflict: a.PublicConflict, ClientEvents: p.ClientEvents,
			SubscriptionCount: p.SubscriptionCount, Watchlist: p.Watchlist, AuthorizeWithin: orZero(p.AuthorizeWithin),
			Soketi: p.Payloads == "soketi", AllowedOrigins: p.AllowedOrigins, PongOptional: p.RequirePong != nil && !*p.RequirePong,
		}
		for i := range p.Webhooks {
			app.Webhooks |= pusherEvents(p, &p.Webhooks[i])
		}
		list = append(list, app)
	}
	return list
}

func publicAccess(setting *bool, conflict string) pusher.PublicAccess {
	switch {
	case conflict != "":
		return pusher.PublicOff
	case setting == nil:
		return pusher.PublicGuarded
	case *setting:
		return pusher.PublicOn
	}
	return pusher.PublicOff
}

// pusherEvents returns the events that a webhook wants and that the app can produce.
func pusherEvents(p *config.Pusher, w *config.PusherWebhook) webhook.Kinds {
	events := webhook.AllKinds
	if len(w.Events) > 0 {
		events = webhook.KindsOf(w.Events...)
	}
	if !p.ClientEvents {
		events = events.Without(webhook.ClientEvent)
	}
	if !p.SubscriptionCount {
		events = events.Without(webhook.SubscriptionCount)
	}
	return events
}

// pusherSources lists the rules that a webhook may need. A rule has one source, while a Pusher receiver gets all events at one URL.
var pusherSources = []struct {
	suffix, source string
	channels       string
	events         webhook.Kinds
}{
	{"state", dispatch.SourceChannelState, "", webhook.KindsOf("channel_occupied", "channel_vacated")},
	{"members", dispatch.SourceChannelMembers, "^presence:", webhook.KindsOf("member_added", "member_removed")},
	{"client-events", dispatch.SourceChannelMessage, "", webhook.KindsOf("client_event")},
	{"cache-misses", dispatch.SourceChannelMessage, "^" + regexp.QuoteMeta(names.CacheMisses) + "$", webhook.KindsOf("cache_miss")},
	{"counts", dispatch.SourceChannelOccupancy, "", webhook.KindsOf("subscription_count")},
}

// PusherRules returns the rules that serve the apps' Pusher webhooks. read and unread are as in Rules. A disabled app keeps its rules,
// because its channels are vacated.
func PusherRules(apps []DialectApp, read func(config.TLS) (*tls.Config, error)) (rules []dispatch.Rule, unread error) {
	for _, app := range apps {
		if app.Pusher == nil {
			continue
		}
		for i := range app.Pusher.Webhooks {
			list, err := webhookRules(app.ID, app.Pusher, i, read)
			rules, unread = append(rules, list...), errors.Join(unread, err)
		}
	}
	return rules, unread
}

func webhookRules(app string, p *config.Pusher, index int, read func(config.TLS) (*tls.Config, error)) (rules []dispatch.Rule, unread error) {
	w := &p.Webhooks[index]
	for _, s := range pusherSources {
		events := pusherEvents(p, w) & s.events
		if events == 0 {
			continue
		}
		rule := config.Rule{ID: p.WebhookRulePrefix(index) + s.suffix, Source: s.source, Channels: s.channels, Target: w.Target()}
		list, err := Rules([]config.App{{ID: app, Rules: []config.Rule{rule}}}, read)
		if err != nil {
			unread = fmt.Errorf("pusher webhook %s of app %s: %w", redact.URL(w.URL), app, err)
		}
		list[0].Format = dispatch.Pusher
		list[0].Pusher = webhook.Endpoint{
			Key: p.Key, Secret: p.Secret, Events: events, Encrypted: w.EncryptedChannels,
			Prefix: w.ChannelPrefix, Suffix: w.ChannelSuffix, Soketi: p.Payloads == "soketi",
		}
		rules = append(rules, list[0])
	}
	return rules, unread
}

// DialectRules describes the rules of an app's Pusher webhooks for the control API.
func (s Schema) DialectRules(app *auth.App) (parts []provision.Part) {
	merged := PusherAppOf(s.Apps, app.ID, *app)
	p := merged.Pusher
	if p == nil {
		return nil
	}
	for i := range p.Webhooks {
		target := withoutCredentials(p.Webhooks[i].Target())
		target.Format = "pusher"
		for _, source := range pusherSources {
			if pusherEvents(p, &p.Webhooks[i])&source.events != 0 {
				id := p.WebhookRulePrefix(i) + source.suffix
				parts = append(parts, partOf(id, config.Rule{ID: id, Source: source.source, Channels: source.channels, Target: target}))
			}
		}
	}
	return parts
}

// WithPusher adds what Pusher's special channels need to the settings of the apps that serve its protocol.
func WithPusher(settings func(app, name string) channel.Settings, apps *pusher.Apps) func(app, name string) channel.Settings {
	return func(app, name string) channel.Settings {
		s, p := settings(app, name), apps.ByID(app)
		if p == nil {
			return s
		}
		if names.IsCache(name) && s.Stream.Size == 0 {
			s.Stream = channel.Stream{Size: 1, TTL: pusher.CacheTTL, MetaTTL: pusher.CacheTTL}
			s.Retention = max(s.Retention, time.Minute)
		}
		if name == names.CacheMisses || p.Webhooks.Has(webhook.ClientEvent) && allowsClientEvents(name) {
			s.Retention = max(s.Retention, pusherRetries)
		}
		return s
	}
}

// pusherRetries is how long the messages behind client_event and cache_miss webhooks are retained, and therefore retried. It covers
// Pusher's five minutes, the longest backoff and a request timeout.
const pusherRetries = 6 * time.Minute

func allowsClientEvents(channel string) bool {
	name, ok := names.FromChannel(channel)
	return ok && !name.Encrypted && (name.Kind == names.Private || name.Kind == names.Presence)
}
