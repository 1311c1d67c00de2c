package pusher

import (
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

	PublicChannels    bool
	ClientEvents      bool
	SubscriptionCount bool
	Watchlist         bool
	AuthorizeWithin   time.Duration // if not 0, closes connections that present no valid signature in this time
	Webhooks          webhook.Kinds // the events that any webhook wants
}

var everything = auth.AllowAll()

// Identity returns the identity of the app's connections and API requests. Signatures authorize each subscription, and each presence
// channel has its own user ID, so the identity restricts neither channels nor client IDs.
func (a *App) Identity() auth.Identity {
	return auth.Identity{App: a.ID, ClientID: auth.Wildcard, Capability: everything}
}

// Apps holds the apps that serve Pusher's protocol. The zero value is empty. It is safe for concurrent use.
type Apps struct {
	index atomic.Pointer[appIndex]
}

type appIndex struct{ byKey, byID map[string]*App }

// Replace replaces all apps. If several have the same key, the first keeps it, and the others are returned. Call
// Gateway.CredentialsChanged afterwards, to apply the change to open connections.
func (a *Apps) Replace(list []App) (ignored []App) {
	index := &appIndex{byKey: map[string]*App{}, byID: map[string]*App{}}
	for _, app := range list {
		if index.byKey[app.Key] != nil {
			ignored = append(ignored, app)
			continue
		}
		index.byKey[app.Key], index.byID[app.ID] = &app, &app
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

// Has reports whether the app with an Innkeeper ID serves Pusher's protocol.
func (a *Apps) Has(id string) bool {
	index := a.index.Load()
	return index != nil && index.byID[id] != nil
}
