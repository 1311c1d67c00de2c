package compat

import (
	"slices"

	"innkeeper/cmd/node/internal/terms"
)

func usesLevel4Pusher(u Usage) bool {
	apps, _ := terms.DialectApps(u.Apps, u.RuntimeApps) // a section that cannot be decoded is not served
	return slices.ContainsFunc(apps, func(app terms.DialectApp) bool { return app.Pusher != nil && app.Pusher.NeedsLevel4() })
}

func usesPongSetting(u Usage) bool {
	apps, _ := terms.DialectApps(u.Apps, u.RuntimeApps) // a section that cannot be decoded is not served
	return slices.ContainsFunc(apps, func(app terms.DialectApp) bool { return app.Pusher != nil && app.Pusher.RequirePong != nil })
}
