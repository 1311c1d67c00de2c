package definition

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
)

// Standalone reports whether a row is an app of its own, and not only an addition to the app of a file.
func Standalone(row *auth.App) bool { return row.Managed || !row.Extends }

// rowApplies reports whether the row is in effect. Its flag Extends records whether a file had the app when the row was last edited.
func (s Sources) rowApplies() bool {
	return s.Row != nil && (s.Row.Managed && s.Adopts || s.Row.Extends == (s.File != nil))
}

// Draft returns a copy of the sources of an existing app, with a row that is in effect and that the caller may edit.
func (s Sources) Draft() Sources {
	s.Row = cloneRow(cmp.Or(s.Row, &auth.App{ID: s.ID}))
	s.Row.Extends = s.File != nil
	return s
}

func cloneRow(row *auth.App) *auth.App {
	c := *row
	c.Keys, c.Namespaces, c.Rules, c.Dialects = slices.Clone(c.Keys), slices.Clone(c.Namespaces), slices.Clone(c.Rules), maps.Clone(c.Dialects)
	return &c
}

// Supersede returns a row without the objects that a file also defines, and lists those. Either argument may be nil.
func Supersede(row *auth.App, file *config.App) (rest *auth.App, removed []Object) {
	if row == nil || file == nil {
		return row, nil
	}
	return Without(row, func(o StoredObject) bool { return o.DefinedIn(file) })
}

// Without returns a copy of a row without the objects that match, and lists those.
func Without(row *auth.App, matches func(StoredObject) bool) (rest *auth.App, removed []Object) {
	remove := func(kind Kind, id string, identity ...any) bool {
		found := matches(StoredObject{Object{kind, id}, identity})
		if found {
			removed = append(removed, Object{kind, id})
		}
		return found
	}
	rest = cloneRow(row)
	rest.Keys = slices.DeleteFunc(rest.Keys, func(k auth.AppKey) bool { return remove(KindKey, k.ID, k.Secret, k.ModifiedMs) })
	rest.Namespaces = slices.DeleteFunc(rest.Namespaces, func(n auth.Namespace) bool { return remove(KindNamespace, n.ID, n.CreatedMs, n.ModifiedMs) })
	rest.Rules = slices.DeleteFunc(rest.Rules, func(r auth.Rule) bool { return remove(KindRule, r.ID, r.CreatedMs, r.ModifiedMs) })
	for _, name := range slices.Sorted(maps.Keys(row.Dialects)) {
		if remove(KindDialect, name, row.CreatedMs, row.Dialects[name]) {
			delete(rest.Dialects, name)
		}
	}
	return rest, removed
}

// StoredObject is an object in a row.
type StoredObject struct {
	Object
	identity []any
}

// Fingerprint distinguishes the object from later ones with its ID. It also changes when the object is edited.
func (o StoredObject) Fingerprint() string {
	text, _ := json.Marshal([]any{o.Kind, o.ID, o.identity}) // it was decoded from JSON
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// DefinedIn reports whether a file's app has an object of the same kind and ID.
func (o Object) DefinedIn(file *config.App) bool {
	switch o.Kind {
	case KindKey:
		return slices.ContainsFunc(file.Keys, func(k config.Key) bool { return keyID(k) == o.ID })
	case KindNamespace:
		return slices.ContainsFunc(file.Namespaces, func(n config.Namespace) bool { return n.ID == o.ID })
	case KindRule:
		return slices.ContainsFunc(file.Rules, func(r config.Rule) bool { return r.ID == o.ID })
	}
	return file.HasDialect(o.ID)
}

// Record decodes a stored object, and keeps its integers exact.
func Record(text []byte) (record map[string]any, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err = d.Decode(&record)
	return record, err
}

// decode reads a stored object. With an error, it returns as much as it could read.
func decode[T any](text []byte, read func(map[string]any) (T, []config.Problem)) (value T, err error) {
	record, err := Record(text)
	if err != nil {
		return value, err
	}
	value, problems := read(record)
	if len(problems) > 0 {
		err = errors.New(problems[0].String())
	}
	return value, err
}

// The retention that the sandbox API's persisted and persistLast stand for.
const persistedFor, lastKeptFor = 72 * time.Hour, 365 * 24 * time.Hour

func decodeNamespace(n auth.Namespace) (config.Namespace, error) {
	if n.Config != nil {
		return decode(n.Config, func(record map[string]any) (config.Namespace, []config.Problem) {
			return config.ReadNamespace(config.App{}, record)
		})
	}
	ns := config.Namespace{ID: n.ID, OccupiedBy: n.OccupiedBy, PresenceMembers: n.PresenceMembers, MutableMessages: n.MutableMessages}
	if n.VacatedDelayMs != nil {
		ns.VacatedDelay = new(time.Duration(*n.VacatedDelayMs) * time.Millisecond)
	}
	if n.Persisted {
		ns.Persist = new(persistedFor)
	}
	if n.PersistLast {
		ns.PersistLast = new(lastKeptFor)
	}
	return ns, nil
}
