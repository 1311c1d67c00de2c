package terms

import "innkeeper/cmd/node/config"

// AppIndex has the apps of a configuration by ID. Neither it nor the apps may be modified.
type AppIndex map[string]*config.App

// Index returns the index of a list of apps.
func Index(apps []config.App) AppIndex {
	index := make(AppIndex, len(apps))
	for i := range apps {
		index[apps[i].ID] = &apps[i]
	}
	return index
}

// Only returns a list with just the app that has an ID. It is empty if there is none.
func (x AppIndex) Only(id string) []config.App {
	if app := x[id]; app != nil {
		return []config.App{*app}
	}
	return nil
}
