package definition

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"innkeeper/actor/std/plural"
	"innkeeper/archive/stored"
	"innkeeper/channel"
	"innkeeper/cmd/node/config"
)

// Change is a proposed or completed change of one app. Both apps have its ID, although either may not exist.
type Change struct{ Before, After *App }

// AffectsChannels reports whether open channels and stored messages need other settings.
func (c Change) AffectsChannels() bool {
	before, after := c.Before.byNamespace, c.After.byNamespace
	return c.Before.Deleting != c.After.Deleting || c.Before.Lifecycle != c.After.Lifecycle || len(before)+len(after) > 0 && !reflect.DeepEqual(before, after)
}

// KeptLimits returns the limits that the stored messages of a namespace have. It may wait for other nodes.
type KeptLimits func(app, namespace string) channel.Persist

// Diff describes a change of the file, without secrets. erasure is the result of DescribeErasure.
func (c Change) Diff(erasure string, kept KeptLimits) []config.AppChange {
	before, after := c.Before, c.After
	list := config.AppChanges(before.asList(), after.asList())
	add := func(op, format string, args ...any) {
		list = append(list, config.AppChange{Op: op, App: after.ID, Text: fmt.Sprintf(format, args...)})
	}
	switch stays := before.Stored && after.Stored; {
	case stays && before.File == nil && after.File != nil:
		add("change", "app %s  (created with the control API; its keys, namespaces and rules are kept in addition to those in the file)", after.ID)
	case stays && before.File != nil && after.File == nil:
		add("change", "app %s  (created with the control API, so it is kept, with %s, %s, %s)",
			after.ID, plural.Count(len(after.Keys), "key"), plural.Count(len(after.Namespaces), "namespace"), plural.Count(len(after.Rules), "rule"))
	}
	_, superseded := Supersede(after.Row, after.File)
	for _, o := range superseded {
		add("change", "the file takes over %s %s  (the one that was created with the control API is deleted)", o.Kind, o.ID)
	}
	for _, n := range after.Namespaces {
		if c.ShortensRetention(n.ID, kept) {
			add("remove", "stored messages of namespace %s that exceed its lower limits  (%s)", n.ID, erasure)
		}
	}
	return list
}

// DescribeErasure says when the messages beyond lowered limits are erased. delay is the name or the value of channels.erase_delay.
func DescribeErasure(delay string) string {
	return "erased after " + delay + ", unless you restore the limits"
}

// ShortensRetention reports whether the change erases stored messages of a namespace. Removing all limits does not: the messages
// then have the limits kept, with which any later ones are compared.
func (c Change) ShortensRetention(namespace string, kept KeptLimits) bool {
	before, after := Persist(c.Before.Overrides(namespace)), Persist(c.After.Overrides(namespace))
	if before == (channel.Persist{}) && after != before {
		before = kept(c.After.ID, namespace)
	}
	return stored.Widest(before, after) != after
}

func (a *App) asList() []config.App {
	if !a.Exists() {
		return nil
	}
	return []config.App{a.Config()}
}

// Line describes one object, without its secrets.
type Line struct {
	Text   string `json:"text"`
	Origin Origin `json:"keptIn"`
}

// Describe lists the app and the objects that are in effect, in the words of Diff.
func (a *App) Describe() (lines []Line) {
	var file []config.App
	if a.File != nil {
		file = append(file, *a.File)
	}
	inFile := config.AppChanges(nil, file)
	for _, object := range config.AppChanges(nil, a.asList()) {
		line := Line{object.Text, FromAPI}
		if slices.Contains(inFile, object) && !a.overrides(object.Text) {
			line.Origin = FromFile
		}
		lines = append(lines, line)
	}
	return lines
}

// overrides reports whether a line describes a stored key or rule. See Sources.Adopts for how it can look like one in the file.
func (a *App) overrides(line string) bool {
	return slices.ContainsFunc(a.Keys, func(k Key) bool { return k.Row != nil && strings.HasPrefix(line, "key "+a.ID+"."+k.ID+":") }) ||
		slices.ContainsFunc(a.Rules, func(r Rule) bool { return r.Row != nil && strings.HasPrefix(line, "rule "+r.ID+" ") })
}
