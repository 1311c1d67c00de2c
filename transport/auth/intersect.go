package auth

import (
	"slices"
	"strings"

	"innkeeper/transport/channelname"
)

// Intersect is what both capabilities allow, resource by resource: the operations that any two overlapping resources
// share, on the names they share.
func (c Capability) Intersect(with Capability) Capability {
	var both Capability
	var overlaps []rule
	for i := range c.rules {
		for j := range with.rules {
			overlaps = appendOverlaps(overlaps[:0], &c.rules[i], &with.rules[j])
			for _, r := range overlaps {
				// Such a name matches no channel, but its brackets would become a qualifier when a token is read.
				looksQualified := r.kind == "" && strings.HasPrefix(r.resource, "[")
				if !looksQualified {
					both.add(r)
				}
			}
		}
	}
	if both.equal(c) { // connections keep both a token's capability and the result
		return c
	}
	return both
}

func (c Capability) equal(other Capability) bool {
	return slices.EqualFunc(c.rules, other.rules, func(a, b rule) bool {
		return a.resource == b.resource && a.ops == b.ops && a.literal == b.literal
	})
}

func (c *Capability) add(r rule) {
	at, found := slices.BinarySearchFunc(c.rules, r.resource, func(x rule, resource string) int {
		return strings.Compare(x.resource, resource)
	})
	if found {
		c.rules[at].ops |= r.ops
	} else {
		c.rules = slices.Insert(c.rules, at, r)
	}
}

// appendOverlaps appends the rules that allow what both a and b allow.
func appendOverlaps(list []rule, a, b *rule) []rule {
	if b.kind == kindChat {
		a, b = b, a
	}
	ops := a.ops & b.ops
	matchesChannels := b.kind == "" || b.kind == "*"
	if ops != 0 && a.kind == kindChat && matchesChannels {
		return appendRooms(list, a.segments, b.segments, ops)
	}
	if r, ok := a.overlap(b); ok {
		return append(list, r)
	}
	return list
}

// HasResource says whether the capability names exactly this resource.
func (c Capability) HasResource(resource string) bool {
	_, found := slices.BinarySearchFunc(c.rules, resource, func(x rule, resource string) int {
		return strings.Compare(x.resource, resource)
	})
	return found
}

// overlap is the resource of the names that both match, with the operations that both allow.
func (r *rule) overlap(with *rule) (rule, bool) {
	both := rule{kind: r.kind, ops: r.ops & with.ops}
	switch {
	case both.ops == 0:
		return rule{}, false
	case r.kind == with.kind, with.kind == "*":
	case r.kind == "*":
		both.kind = with.kind
	default:
		return rule{}, false
	}
	var ok bool
	if both.segments, ok = overlapSegments(r.segments, with.segments); !ok && both.kind == "" {
		both.segments, ok = overlapRooms(r.segments, with.segments)
	}
	if !ok {
		return rule{}, false
	}
	return newRule(both.kind, both.segments, both.ops), true
}

func newRule(kind string, segments []string, ops OpSet) rule {
	r := rule{resource: strings.Join(segments, ":"), kind: kind, segments: segments, ops: ops}
	if kind != "" {
		r.resource = "[" + kind + "]" + r.resource
	}
	return r
}

// overlapSegments is the pattern of the names that two patterns share. At one place a "*" gives way to the other
// segment; one at the end gives way to all that is left of the other pattern.
func overlapSegments(a, b []string) (both []string, ok bool) {
	for i := 0; i < len(a) && i < len(b); i++ {
		switch {
		case i == len(a)-1 && a[i] == "*":
			return append(both, b[i:]...), true
		case i == len(b)-1 && b[i] == "*":
			return append(both, a[i:]...), true
		case a[i] == b[i] || b[i] == "*":
			both = append(both, a[i])
		case a[i] == "*":
			both = append(both, b[i])
		default:
			return nil, false
		}
	}
	return both, len(a) == len(b)
}

// overlapRooms is the pattern of the room channels that two patterns share, where one names such channels and the other the
// rooms.
func overlapRooms(a, b []string) (both []string, ok bool) {
	for _, pair := range [][2][]string{{a, b}, {b, a}} {
		room, isRoom := channelname.Room(strings.Join(pair[0], ":"))
		if !isRoom {
			continue
		}
		if both, ok = overlapSegments(strings.Split(room, ":"), pair[1]); ok {
			return append(both, pair[0][len(pair[0])-2:]...), true
		}
	}
	return nil, false
}
