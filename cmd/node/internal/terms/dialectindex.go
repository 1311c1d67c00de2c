package terms

import (
	"reflect"
	"slices"
	"sync"

	"innkeeper/cmd/node/config"
)

// DialectIndex holds the apps that have a section for some dialect, or outboxes. The zero value is empty. It is safe for concurrent use.
type DialectIndex struct {
	mu      sync.Mutex
	apps    map[string]DialectApp
	claimed map[string][]string // config.DialectClaims → app IDs
}

// Set stores an app, or removes it if it uses no dialect. It reports whether that is a change.
func (x *DialectIndex) Set(app DialectApp) (changed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	old, had := x.apps[app.ID]
	has := app.HasDialects() || len(app.Outboxes) > 0
	if !had && !has || had && reflect.DeepEqual(old, app) {
		return false
	}
	if x.apps == nil {
		x.apps, x.claimed = map[string]DialectApp{}, map[string][]string{}
	}
	for _, claim := range config.DialectClaims(old.App) {
		if x.claimed[claim] = slices.DeleteFunc(x.claimed[claim], func(id string) bool { return id == app.ID }); len(x.claimed[claim]) == 0 {
			delete(x.claimed, claim)
		}
	}
	if delete(x.apps, app.ID); has {
		x.apps[app.ID] = app
		for _, claim := range config.DialectClaims(app.App) {
			x.claimed[claim] = append(x.claimed[claim], app.ID)
		}
	}
	return true
}

// Rivals returns the other apps whose sections could conflict with those of an app.
func (x *DialectIndex) Rivals(app config.App) (rivals []config.App) {
	claims := config.DialectClaims(app)
	x.mu.Lock()
	defer x.mu.Unlock()
	var ids []string
	for _, claim := range claims {
		ids = append(ids, x.claimed[claim]...)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if id != app.ID {
			rivals = append(rivals, x.apps[id].App)
		}
	}
	return rivals
}
