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
