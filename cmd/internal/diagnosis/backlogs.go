package diagnosis

import (
	"fmt"

	"innkeeper/transport/admin"
)

// backlogs reports the apps whose undelivered messages have used more than half of their limit on a node. The replicas of a channel have the
// same messages, so each app is reported once.
func (a *assessment) backlogs(id string, c *admin.Conditions, links *linkFindings) {
	for _, b := range c.Backlogs {
		k, detail := backlogLarge, "at the limit, the oldest are dropped"
		if b.Dropping {
			k, detail = backlogFull, "the oldest are being dropped, and the rules send gap items"
		}
		if !links.first(k, b.App) {
			continue
		}
		a.addForApp(k, admin.Problem{
			Node: id, App: b.App, Detail: detail,
			Summary: fmt.Sprintf("undelivered messages of app %s use %d%% of their limit on %s", b.App, min(100*b.Bytes/max(b.Limit, 1), 100), a.node(id)),
			Remedy:  "repair, enable or delete its message and presence rules; or raise channels.backlog_bytes, or free disk space",
		})
	}
}
