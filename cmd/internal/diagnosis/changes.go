package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"innkeeper/transport/admin"
)

// AppFacts is what a node knows about the definitions of apps.
type AppFacts struct {
	// WithheldFor returns the account that the configuration names for a withheld app. It may be nil.
	WithheldFor func(app string) string
	Conflicts   []Conflict
	Revoked     []RevokedSecret
	Unclaimed   []admin.Erasure // former apps whose data is kept
}

// Conflict is a part of an app that cannot be served as it is defined.
type Conflict struct{ App, Text string }

// RevokedSecret is a key or a setting that still has a revoked secret.
type RevokedSecret struct {
	App, Name string
	InFile    bool
}

func (a *assessment) revokedSecrets() {
	for _, s := range a.Apps.Revoked {
		where := "it was set through the control API"
		if s.InFile {
			where = "it is in the apps in effect, which come from a configuration file, its variables or innkeeper config apply"
		}
		a.add(secretRevoked, admin.Problem{
			App: s.App, Summary: fmt.Sprintf("%s of app %s has a revoked secret, which is refused", s.Name, s.App), Detail: where,
			Remedy: "replace or remove the secret there; to see when it was revoked, run: innkeeper keys revocations " + s.App,
		})
	}
}

func (a *assessment) apps() {
	a.revokedSecrets()
	for _, app := range a.Cluster.AppsWithheld {
		account := "ACCOUNT"
		if a.Apps.WithheldFor != nil {
			account = cmp.Or(a.Apps.WithheldFor(app), account)
		}
		a.add(appWithheld, admin.Problem{
			App: app, Summary: "app " + app + " is not served, because its ID has data that may belong to another app",
			Remedy: fmt.Sprintf("if the data is this app's, keep it with: innkeeper apps assign %s %s; otherwise erase it with: innkeeper apps purge %[1]s", app, account),
		})
	}
	for _, c := range slices.Compact(slices.Clone(a.Apps.Conflicts)) {
		a.add(appConflict, admin.Problem{
			App: c.App, Summary: "app " + c.App + " has conflicting or unreadable settings", Detail: c.Text,
			Remedy: "to see where they are defined, run: innkeeper config show " + c.App,
		})
	}
}

func (a *assessment) reloads() {
	for _, m := range a.Summary.Members {
		if m.Figures == nil {
			continue
		}
		if m.Figures.ReloadFailed { // the error can quote the file, which not every reader of the status may see
			a.add(reloadFailed, admin.Problem{
				Node: m.Node, Summary: a.node(m.Node) + " could not reload its configuration", Detail: "it uses the previous one, and its next start may fail",
				Remedy: "see its log for the error, correct the file, and run: innkeeper reload",
			})
		}
		if settings := m.Figures.RestartFor; len(settings) > 0 {
			a.add(restartPending, admin.Problem{
				Node: m.Node, Summary: a.node(m.Node) + " has changed settings that are not in effect", Detail: strings.Join(settings, ", "), Remedy: "restart it",
			})
		}
	}
}

// EarlierErasure orders erasures by their time.
func EarlierErasure(x, y admin.Erasure) int {
	return cmp.Or(cmp.Compare(x.AtMs, y.AtMs), cmp.Compare(x.App, y.App), cmp.Compare(x.Namespace, y.Namespace))
}

// erasures reports each erasure once, with the earliest time that any node has.
func (a *assessment) erasures() {
	list := slices.Clone(a.Apps.Unclaimed)
	for _, m := range a.Summary.Members {
		if m.Figures != nil {
			list = append(list, m.Figures.Erasures...)
		}
	}
	slices.SortFunc(list, EarlierErasure)
	seen := map[[2]string]bool{}
	for _, e := range list {
		id := [2]string{e.App, e.Namespace}
		if seen[id] {
			continue
		}
		seen[id] = true
		what, remedy := "the data of the former app "+e.App, "to keep it, add the app again"
		if e.Namespace != "" {
			what, remedy = fmt.Sprintf("messages beyond the lowered limits of namespace %s of app %s", e.Namespace, e.App), "to keep them, restore the limits"
		}
		a.add(erasurePending, admin.Problem{App: e.App, Summary: what + " will be erased after " + time.UnixMilli(e.AtMs).UTC().Format(time.RFC3339), Remedy: remedy})
	}
}

// returnedObjects reports each object once. Not every node knows it, because they compact their logs at different times.
func (a *assessment) returnedObjects() {
	seen := map[admin.AppObject]bool{}
	for _, m := range a.Summary.Members {
		if m.Figures == nil {
			continue
		}
		for _, o := range m.Figures.Returned {
			if seen[o] {
				continue
			}
			seen[o] = true
			a.add(objectReturned, admin.Problem{
				App: o.App, Summary: fmt.Sprintf("%s %s of app %s was removed from the file, but the control API's copy is in effect again", o.Kind, o.ID, o.App),
				Remedy: fmt.Sprintf("to keep it and clear this notice, change any of its settings; otherwise run: innkeeper %ss delete %s %s", o.Kind, o.App, o.ID),
			})
		}
	}
}

// membership reports clusters that work, but should not stay as they are.
func (a *assessment) membership() {
	if older := a.Cluster.Older; len(older) > 0 {
		detail := a.node(older[0]) + " runs an older version"
		if len(older) > 1 {
			detail = fmt.Sprintf("%d nodes run an older version", len(older))
		}
		a.add(mixedVersions, admin.Problem{Summary: "an upgrade is unfinished", Detail: detail, Remedy: "upgrade the remaining nodes; innkeeper cluster members shows the versions"})
	}
	if len(a.Cluster.Servers) == 2 {
		a.add(twoNodes, admin.Problem{Summary: "a cluster of two core nodes cannot survive the failure of a voter", Remedy: "add a third core node"})
	}
}
