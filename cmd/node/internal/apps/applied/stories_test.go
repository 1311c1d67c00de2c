package applied

import (
	"cmp"
	"fmt"
	"slices"
)

// This file judges the histories of model_test.go. It keeps every story that explains the steps: what the operator deployed, and which
// steps were accidents, such as an old file, disk or template. It knows nothing about the rule.

const maxAccidents = 1

// story is one explanation of a history.
type story struct {
	intent, template int8  // the apps that the operator wants, and the file that the deployment tool hands out
	deployed, served uint8 // all files that the tool ever handed out, and that were ever in effect
	due              bool  // the intent must be in effect
	accidents        int8
	failed           bool // the rule has already failed this story
}

// event is a step with what the stories need to know about the hosts.
type event struct {
	action        action
	had, file     int8
	joined, alone bool
	first         bool  // a new host has a file that no running one has
	running       uint8 // the files of the running nodes afterwards
	before, after uint8 // the files whose apps are served
}

// oneNodeEdit reports whether the released behavior lets a step take effect on its own: a reload on an up-to-date node, or a new file
// that keeps the changes which its host has missed and, at a start, has no removed key.
func (e event) oneNodeEdit(c contents, served uint8) bool {
	if e.action != starts && e.action != reloads || e.file == e.had || e.before&(e.before-1) != 0 {
		return false
	}
	now := c.keys(e.before)
	sound := (c[e.had]^now)&(c[e.file]^now) == 0 && (e.action == reloads || c[e.file]&^now&c.keys(served) == 0)
	return e.alone || e.action == reloads && c[e.had] == now || served>>e.file&1 == 0 && served>>e.had&1 == 1 && sound
}

// next returns the stories that continue this one with an event.
func (s story) next(c contents, e event) (list []story) {
	bit, edit := uint8(1)<<e.file, e.oneNodeEdit(c, s.served)
	deploy := func(f int8) {
		d := s
		d.intent, d.template, d.deployed, d.due = f, f, s.deployed|1<<f, edit || s.due && f == s.intent
		list = append(list, d)
	}
	accident := func() {
		if a := s; a.accidents < maxAccidents {
			a.accidents++
			list = append(list, a)
		}
	}
	switch {
	case e.action == applies:
		s.intent, s.due = e.file, true
		list = append(list, s)
	case e.action == stops:
		list = append(list, s)
		for f := range int8(3) { // a rollback may begin by stopping a host that the abandoned deployment added
			if e.joined && !s.due && e.had == s.template && f != s.template && (s.deployed&e.running)>>f&1 == 1 {
				deploy(f)
			}
		}
	case e.action == restores:
		if s.deployed&bit != 0 {
			accident()
		}
		return list
	case e.action == joins && e.file != s.template:
		deploy(e.file)
		accident() // an old or foreign template
	case e.action == joins || e.file == e.had:
		list = append(list, s)
		if e.first && e.file != s.intent { // the template is deployed again after config apply
			deploy(e.file)
		}
	default:
		if e.file == s.template && e.file != s.intent { // a deployment goes on after config apply
			list = append(list, s)
		} else if e.file != s.template && (s.deployed&bit != 0 || !edit) { // an old file, or an edit of one
			accident()
		}
		deploy(e.file)
	}
	for i, n := range list {
		list[i].due = n.due || n.intent == n.template && e.running == 1<<n.intent
	}
	return list
}

// judge reports whether a removed key works again, and else whether the intent is due but not in effect.
func (s story) judge(c contents, before, after uint8) (unsafe, late bool) {
	unsafe = c.keys(after)&^c.keys(before)&^c[s.intent]&c.keys(s.served) != 0
	return unsafe, !unsafe && s.due && after != 1<<s.intent
}

// The ways in which a history can fail. Twins are stories that no choice of apps satisfies together.
const (
	keyReturns      = iota // although some apps would have satisfied all stories
	notInEffect            // likewise
	twinKeyReturns         // no apps satisfy all stories, and the rule brings back a key in one
	twinNotInEffect        // likewise, and the rule keeps the intent of one from being in effect
	promised               // likewise, and the released behavior of a single node's edit decides
	quiet                  // notInEffect, and the status does not say that the files are ignored
	failures
)

var failureNames = [failures]string{
	"avoidable: key returns", "avoidable: not in effect", "twins: key returns", "twins: not in effect",
	"twins: a one-node edit decides", "avoidable: not in effect, without config_ignored",
}

// oracle numbers the sets of stories, and caches their transitions.
type oracle struct {
	contents
	sets   [][]story
	number map[string]int32
	cache  map[question]answer
}

type question struct {
	set int32
	event
}

type answer struct {
	set      int32 // -1: no story is left
	failures uint8 // as bits
	possible bool  // some story explains the history
}

func (s story) order() int {
	n := int(s.intent)<<14 | int(s.template)<<12 | int(s.deployed)<<9 | int(s.served)<<6 | int(s.accidents)<<1
	if s.due {
		n |= 1 << 5
	}
	if s.failed {
		n |= 1
	}
	return n
}

func (o *oracle) intern(set []story) int32 {
	slices.SortFunc(set, func(a, b story) int { return cmp.Compare(a.order(), b.order()) })
	set = slices.CompactFunc(set, func(a, b story) bool { return a.order()>>1 == b.order()>>1 })
	key := fmt.Sprint(set)
	n, ok := o.number[key]
	if !ok {
		n = int32(len(o.sets))
		o.sets, o.number[key] = append(o.sets, set), n
	}
	return n
}

// satisfiable reports whether some file would be right in all stories.
func (o *oracle) satisfiable(set []story, before uint8) bool {
	for f := range o.contents {
		fails := func(s story) bool {
			unsafe, late := s.judge(o.contents, before, 1<<f)
			return unsafe || late
		}
		if !slices.ContainsFunc(set, fails) {
			return true
		}
	}
	return false
}

// ask continues a set of stories with an event, and judges the apps that the rule has put into effect.
func (o *oracle) ask(q question) answer {
	if a, ok := o.cache[q]; ok {
		return a
	}
	var set []story
	for _, s := range o.sets[q.set] {
		set = append(set, s.next(o.contents, q.event)...)
	}
	twins := !o.satisfiable(set, q.before)
	a := answer{set: -1, possible: len(set) > 0}
	for i, s := range set {
		unsafe, late := s.judge(o.contents, q.before, q.after)
		switch {
		case s.failed || !unsafe && !late:
		case twins && q.oneNodeEdit(o.contents, s.served) && q.after == 1<<q.file:
			a.failures |= 1 << promised
		case twins && unsafe:
			a.failures |= 1 << twinKeyReturns
		case twins:
			a.failures |= 1 << twinNotInEffect
		case unsafe:
			a.failures |= 1 << keyReturns
		case q.running&q.after != 0:
			a.failures |= 1<<notInEffect | 1<<quiet
		default:
			a.failures |= 1 << notInEffect
		}
		set[i].failed, set[i].served = s.failed || unsafe || late, s.served|q.after
	}
	if slices.ContainsFunc(set, func(s story) bool { return !s.failed }) {
		a.set = o.intern(set)
	}
	o.cache[q] = a
	return a
}
