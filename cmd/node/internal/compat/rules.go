package compat

import (
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/terms"
)

// usesLevel3Rules includes disabled rules, because an older node cannot read them either.
func usesLevel3Rules(u Usage) bool {
	for _, app := range u.Apps {
		if slices.ContainsFunc(app.Rules, func(r config.Rule) bool { return r.Level3Feature() != "" }) {
			return true
		}
	}
	for _, app := range u.RuntimeApps {
		for i := range app.Rules {
			if terms.Level3Feature(&app.Rules[i]) != "" {
				return true
			}
		}
	}
	return false
}
