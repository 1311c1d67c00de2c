package meter

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
)

// The most parts that a composition names.
const (
	maxPrefixParts = 16
	maxAppParts    = 8 // of an account: the remaining channels of an app
)

// Composition says which channels were open when a peak was first reached. Its parts add up to the peak.
type Composition struct {
	// Parts has the prefixes in descending order of size, and then the remaining channels.
	Parts []Part
	// Exact is false if a partition had more prefixes than it reports. The counts of prefixes are then lower bounds.
	Exact bool
}

// Part is a group of open channels.
type Part struct {
	App                string // "" in an app's own composition, and for the remaining apps of an account
	Prefix             string // "" for the remaining channels
	Channels, Occupied int64
}

func (p *Part) add(o Part) {
	p.Channels, p.Occupied = p.Channels+o.Channels, p.Occupied+o.Occupied
}

// Composition returns what the row's peak of channels consisted of. It is recorded for the peak of every hour, and so of every day and month.
func (r *Row) Composition() (c Composition, ok bool) {
	d := newReader([]byte(r.composition))
	c.Exact = d.Uvarint() == 1
	for len(d.Rest) > 0 && d.Err == nil {
		c.Parts = append(c.Parts, Part{d.Text(), d.Text(), d.int(), d.int()})
	}
	return c, d.Err == nil && len(c.Parts) > 0
}

// droppedComposition replaces a composition for which the state had no space. It has no parts.
const droppedComposition = "\x02"

// CompositionDropped reports whether the composition was recorded, but had to be discarded.
func (r *Row) CompositionDropped() bool { return r.composition == droppedComposition }

func (c Composition) encode() string {
	b := []byte{0}
	if c.Exact {
		b[0] = 1
	}
	for _, p := range c.Parts {
		b = appendCounts(appendString(appendString(b, p.App), p.Prefix), p.Channels, p.Occupied)
	}
	return string(b)
}

func appendCounts(dst []byte, open, occupied int64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(open)), uint64(occupied))
}

// AddApp adds an app's open channels to the partition. The given number of calls of AddPrefix must follow.
func (p *Partition) AddApp(app string, open, occupied int64, prefixes int) {
	p.Open[app] = open
	p.Prefixes = binary.AppendUvarint(appendCounts(appendString(p.Prefixes, app), open, occupied), uint64(prefixes))
}

// AddPrefix adds one of the largest prefixes of the app that was added last.
func (p *Partition) AddPrefix(prefix string, open, occupied int64) {
	p.Prefixes = appendCounts(appendString(p.Prefixes, prefix), open, occupied)
}

// breakdown is the sum of an app's prefixes over all partitions.
type breakdown struct {
	total    Part
	byPrefix map[string]*Part
}

// explainPeaks records the composition of the series that have reached the peak of their hour in this sample. It uses the same partitions as
// the sample did, so the parts add up to the peak even while a partition moves.
func explainPeaks(peaked []*series, b *Board) {
	if len(peaked) == 0 {
		return
	}
	apps, capped := map[string]*breakdown{}, map[string]*breakdown{}
	for _, s := range peaked {
		for l := range s.eachApp {
			group := apps
			if l.capped {
				group = capped
			}
			if group[l.name] == nil {
				group[l.name] = &breakdown{byPrefix: map[string]*Part{}}
			}
		}
	}
	for _, p := range b.counted() {
		addPrefixes(apps, p.Prefixes)
	}
	if len(capped) > 0 {
		for _, p := range b.ceiling.parts {
			addPrefixes(capped, p.Prefixes)
		}
		maps.Copy(apps, capped)
	}
	for _, s := range peaked {
		own, total := map[string]*breakdown{}, int64(0)
		for l := range s.eachApp {
			name := ""
			if l.account == s {
				name = l.name
			}
			own[name], total = apps[l.name], total+apps[l.name].total.Channels
		}
		if total == s.now[Minute].Channels.Peak { // a report may lack the prefixes
			s.explain(compose(own).encode())
		}
	}
}

// addPrefixes adds a value of Partition.Prefixes to the apps that are in the map.
func addPrefixes(apps map[string]*breakdown, encoded []byte) {
	for r := newReader(encoded); len(r.Rest) > 0 && r.Err == nil; {
		app, total := apps[string(r.bytes())], Part{Channels: r.int(), Occupied: r.int()}
		if app != nil {
			app.total.add(total)
		}
		for range r.count(3) {
			prefix, counts := r.bytes(), Part{Channels: r.int(), Occupied: r.int()}
			if app == nil {
				continue
			}
			if app.byPrefix[string(prefix)] == nil {
				app.byPrefix[string(prefix)] = new(Part)
			}
			app.byPrefix[string(prefix)].add(counts)
		}
	}
}

// compose selects the largest prefixes of some apps. A prefix with one channel is never named, because it may be that channel's whole name,
// which can identify a person.
func compose(apps map[string]*breakdown) Composition {
	c, remaining := Composition{Exact: true}, make(map[string]Part, len(apps))
	for app, b := range apps {
		var reported int64
		for prefix, p := range b.byPrefix {
			if reported += p.Channels; prefix != "" && p.Channels > 1 {
				c.Parts = append(c.Parts, Part{app, prefix, p.Channels, p.Occupied})
			}
		}
		c.Exact = c.Exact && reported == b.total.Channels
		remaining[app] = Part{App: app, Channels: b.total.Channels, Occupied: b.total.Occupied}
	}
	slices.SortFunc(c.Parts, compareParts)
	c.Parts = c.Parts[:min(len(c.Parts), maxPrefixParts)]
	for _, p := range c.Parts {
		rest := remaining[p.App]
		rest.add(Part{Channels: -p.Channels, Occupied: -p.Occupied})
		remaining[p.App] = rest
	}
	var others Part
	for i, p := range slices.SortedFunc(maps.Values(remaining), compareParts) {
		if i >= maxAppParts {
			others.add(p)
		} else if p.Channels > 0 {
			c.Parts = append(c.Parts, p)
		}
	}
	if others.Channels > 0 {
		c.Parts = append(c.Parts, others)
	}
	return c
}

func compareParts(a, b Part) int {
	if a.Channels != b.Channels {
		return cmp.Compare(b.Channels, a.Channels)
	}
	return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Prefix, b.Prefix))
}
