package definition

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"innkeeper/channel"
	"innkeeper/cluster/protocol"
	"innkeeper/transport/auth"
)

// Policy is how the cluster protects a feature from older nodes.
type Policy int

// The policies.
const (
	RaiseLevel     Policy = iota // the feature level rises as soon as all nodes support it
	Refuse                       // changes that introduce it are refused until then
	RefuseAndRaise               // both
)

// Use is the use of a feature that not every release has.
type Use struct {
	Feature protocol.Feature
	Policy  Policy

	object        Object
	field, advice string
}

// firstTimeouts is the bound that version 0.1 has for the timeouts of targets.
const firstTimeouts = 4 * time.Second

// Features lists the features that the app uses. It includes disabled rules, because an older node cannot read them either.
func (a *App) Features() (list []Use) {
	var object Object
	add := func(used bool, f protocol.Feature, policy Policy, field string) {
		if used {
			list = append(list, Use{Feature: f, Policy: policy, object: object, field: field})
		}
	}
	addSettings := func(section string, settings any) {
		for _, s := range gatedSettings[section] {
			add(isSet(reflect.ValueOf(settings), s.index), s.feature, RefuseAndRaise, s.field)
		}
	}
	file, sections := orZero(a.File), &a.Dialects
	addSettings("", a.File)
	add(file.Plan != "", protocol.DeclaredLimits, RefuseAndRaise, "plan")
	add(len(file.Limits) > 0, protocol.DeclaredLimits, RefuseAndRaise, "limits")
	add(len(file.Outboxes) > 0, protocol.Outboxes, RaiseLevel, "outboxes")
	add(sections.HasDialects() || a.Stored && len(a.Row.Dialects) > 0, protocol.DialectSettings, RaiseLevel, "")
	add(sections.HasPreviousSecrets(), protocol.PreviousSecrets, RefuseAndRaise, "")
	if p := sections.Pusher; p != nil {
		object = Object{KindDialect, "pusher"}
		addSettings("pusher", p)
		add(p.NeedsLevel4(), protocol.NewPusher, RaiseLevel, "")
		add(strings.Contains(p.Key+p.AppID, "+"), protocol.PusherPlusSigns, RefuseAndRaise, "key")
	}
	for i, k := range a.Keys {
		object = Object{KindKey, k.ID}
		addSettings("keys", &a.Keys[i].Key)
		add(k.Passive, protocol.WorkerKeys, RaiseLevel, "passive")
		for _, operations := range k.Capability {
			add(slices.Contains(operations, auth.Work.String()), protocol.WorkerKeys, RaiseLevel, "capability")
		}
	}
	for i, n := range a.Namespaces {
		object = Object{KindNamespace, n.ID}
		add(n.Persist != nil || n.PersistMessages != nil || n.PersistBytes != nil || n.PersistLast != nil, protocol.StoredMessages, Refuse, "persist")
		add(Persist(n.Namespace) != channel.Persist{}, protocol.StoredMessages, RaiseLevel, "persist")
		addSettings("namespaces", &a.Namespaces[i].Namespace)
	}
	for i, r := range a.Rules {
		object = Object{KindRule, r.ID}
		if r.Row != nil && orZero(r.Target.Timeout) >= firstTimeouts {
			list = append(list, Use{protocol.LongTimeouts, Refuse, object, "target.timeout", "; until then, set less than " + firstTimeouts.String()})
		}
		name := r.Level3Feature()
		add(name != "", protocol.NewRules.Named(name), RefuseAndRaise, "target")
		addSettings("rules", &a.Rules[i].Rule)
	}
	return list
}
