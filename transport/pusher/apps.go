package pusher

import (
	"context"
	"sync/atomic"
	"time"

	"innkeeper/transport/auth"
	"innkeeper/transport/pusher/webhook"
)

// App is the Pusher configuration of one app. It must not be modified after Apps.Replace.
type App struct {
	ID       string // Innkeeper's app ID
	PusherID string // the app ID in the paths of the HTTP API
	Key      string // public; it alone identifies the app to clients
	Secret   string
	Disabled bool

	PreviousSecret string // also accepted, unless it is empty
	retiredSecret  string // the latest PreviousSecret that was removed; set by Apps.Replace

	PublicChannels    PublicAccess
	PublicConflict    string // why PublicChannels is PublicOff although the operator did not set it, or ""
	ClientEvents      bool
	SubscriptionCount bool
	Watchlist         bool
	Soketi            bool          // payloads have soketi's forms where those differ from Pusher's
	AllowedOrigins    []string      // patterns; see checkOrigin
	AuthorizeWithin   time.Duration // if not 0, closes connections that present no valid signature in this time
	Webhooks          webhook.Kinds // the events that any webhook wants
}

// PublicAccess says whether clients may subscribe to public channels. Greater values allow more.
type PublicAccess uint8

// The values of App.PublicChannels.
const (
	PublicOff     PublicAccess = iota
	PublicGuarded              // on, unless that would expose existing channels
	PublicOn
)

// PublicGuard detects apps that used the namespace public before they served Pusher clients.
type PublicGuard interface {
	// Watch sets the apps that are guarded. It does not block.
	Watch(apps []string)
	// Conflicts sets the App.PublicConflict of each app that has one. It does not block.
	Conflicts(byApp map[string]string)
	// InUse returns why the namespace may have been in use, or "" if it was not. It blocks until that is known.
	InUse(ctx context.Context, app string) (reason string, err error)
}

var everything = auth.AllowAll()

// Identity returns the identity of the app's connections and API requests. Signatures authorize each subscription, and each presence
// channel has its own user ID, so the identity restricts neither channels nor client IDs.
func (a *App) Identity() auth.Identity {
	return auth.Identity{App: a.ID, ClientID: auth.Wildcard, Capability: everything}
}

// Apps holds the apps that serve Pusher's protocol. The zero value is empty. It is safe for concurrent use.
type Apps struct {
	// Guard is required if any app has PublicGuarded. It must be set before the first Replace.
	Guard PublicGuard

	index atomic.Pointer[appIndex]
}

type appIndex struct{ byKey, byID map[string]*App }

// Replace replaces all apps. If several have the same key, the first keeps it, and the others are returned. Call
// Gateway.CredentialsChanged afterwards, to apply the change to open connections.
func (a *Apps) Replace(list []App) (ignored []App) {
	index := &appIndex{byKey: map[string]*App{}, byID: map[string]*App{}}
	var guarded []string
	conflicts := map[string]string{}
	for _, app := range list {
		if index.byKey[app.Key] != nil {
			ignored = append(ignored, app)
			continue
		}
		app.succeed(a.ByID(app.ID))
		index.byKey[app.Key], index.byID[app.ID] = &app, &app
		if app.PublicChannels == PublicGuarded {
			guarded = append(guarded, app.ID)
		}
		if app.PublicConflict != "" {
			conflicts[app.ID] = app.PublicConflict
		}
	}
	if a.Guard != nil {
		a.Guard.Watch(guarded)
		a.Guard.Conflicts(conflicts)
	}
	a.index.Store(index)
	return ignored
}

// ByKey returns the app with a key, or nil.
func (a *Apps) ByKey(key string) *App {
	if index := a.index.Load(); index != nil {
		return index.byKey[key]
	}
	return nil
}

// Any reports whether some app serves Pusher's protocol.
func (a *Apps) Any() bool {
	index := a.index.Load()
	return index != nil && len(index.byID) > 0
}

// ByID returns the app with an Innkeeper ID, or nil if it does not serve Pusher's protocol.
func (a *Apps) ByID(id string) *App {
	if index := a.index.Load(); index != nil {
		return index.byID[id]
	}
	return nil
}

// PublicRefusal returns why the app's clients may not subscribe to public channels, or "" if they may. It can block when the app has just
// been enabled.
func (a *Apps) PublicRefusal(ctx context.Context, app *App) (string, error) {
	const inUse = "the app may have other channels that start with \"public:\"; set pusher.public_channels to true to open all of them"
	switch {
	case app.PublicChannels == PublicOn:
		return "", nil
	case app.PublicConflict != "":
		return inUse, nil
	case app.PublicChannels == PublicOff:
		return "pusher.public_channels is off for this app; use a private channel", nil
	}
	// The reason is logged, and not sent to the client: it names a channel that the client may not know of.
	if reason, err := a.Guard.InUse(ctx, app.ID); reason == "" {
		return "", err
	}
	return inUse, nil
}
