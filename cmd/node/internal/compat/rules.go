package compat

import (
	"encoding/json"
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

func usesKafkaCompression(u Usage) bool {
	for _, app := range u.RuntimeApps {
		for i := range app.Rules {
			var stored struct {
				Target struct{ Kafka struct{ Compression string } }
			}
			if json.Unmarshal(app.Rules[i].Config, &stored) == nil && stored.Target.Kafka.Compression != "" {
				return true
			}
		}
	}
	return slices.ContainsFunc(u.Apps, func(app config.App) bool {
		return slices.ContainsFunc(app.Rules, func(r config.Rule) bool { return r.Target.Kafka.Compression != "" })
	})
}
