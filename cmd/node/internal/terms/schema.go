package terms

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/admin/control/provision"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/web/redact"
)

// Schema has parts of apps that are made at run time read and checked as the configuration file is.
type Schema struct {
	Apps     AppIndex
	Features protocol.Gate // needed by Namespace and Rule
}

// releasedTimeout is what targets' timeouts have to stay below for nodes of the first release. They do not serve a rule that they cannot
// read, and one that leads drops the rule's cursor, after which the target is sent everything again that is still kept.
const releasedTimeout = 4 * time.Second

var _ provision.Schema = Schema{}

// CheckID implements provision.Schema.
func (Schema) CheckID(id string) string { return config.CheckID(id) }

// Capability implements provision.Schema.
func (Schema) Capability(given any) (map[string][]string, []control.Problem) {
	capability, problems := config.ReadCapability(given)
	return capability, Problems(problems)
}

// Namespace implements provision.Schema.
func (s Schema) Namespace(app string, given map[string]any) (provision.Part, []control.Problem) {
	n, problems := config.ReadNamespace(config.App{ID: app}, given)
	if n.Persist != nil || n.PersistMessages != nil || n.PersistBytes != nil || n.PersistLast != nil {
		if err := s.Features.Check(protocol.StoredMessages).Err(); err != nil { // an older node would leave the whole namespace out
			problems = append(problems, config.Problem{Key: "persist", Text: err.Error()})
		}
	}
	if n.LossGrace != nil {
		if err := s.Features.Check(protocol.NamespaceLossGrace).Err(); err != nil {
			problems = append(problems, config.Problem{Key: "loss_grace", Text: err.Error()})
		}
	}
	if n.ForwardEdits {
		if err := s.Features.Check(protocol.ForwardedEdits).Err(); err != nil {
			problems = append(problems, config.Problem{Key: "forward_edits", Text: err.Error()})
		}
	}
	return partOf(n.ID, n), Problems(problems)
}

// KeptNamespace implements provision.Schema.
func (Schema) KeptNamespace(n auth.Namespace) (provision.Part, error) {
	ns, err := Namespace(n)
	return partOf(ns.ID, ns), err
}

// Rule implements provision.Schema.
func (s Schema) Rule(app *auth.App, given map[string]any) (provision.Part, []control.Problem) {
	r, problems := config.ReadRule(s.WithKeys(app), given)
	if t := r.Target.Timeout; len(problems) == 0 && t != nil && *t >= releasedTimeout {
		if err := s.Features.Check(protocol.LongTimeouts).Err(); err != nil {
			problems = append(problems, config.Problem{Key: "target.timeout", Text: fmt.Sprintf("%v is too long: %v; until then, set less than %v", *t, err, releasedTimeout)})
		}
	}
	if feature := r.Level3Feature(); len(problems) == 0 && feature != "" {
		if err := s.Features.Check(protocol.NewRules.Named(feature)).Err(); err != nil {
			problems = append(problems, config.Problem{Key: "target", Text: err.Error()})
		}
	}
	if len(problems) == 0 && r.Target.Kafka.Compression != "" {
		if err := s.Features.Check(protocol.KafkaCompression).Err(); err != nil {
			problems = append(problems, config.Problem{Key: "target.kafka.compression", Text: err.Error()})
		}
	}
	part := partOf(r.ID, r)
	if text := r.Doubt(); text != "" {
		part.Shown["warning"] = text
	}
	return part, Problems(problems)
}

// WithKeys is an app with all its keys, which rules may be signed with, and with the rules of the configuration.
func (s Schema) WithKeys(app *auth.App) config.App {
	out := config.App{ID: app.ID}
	if file := s.Apps[app.ID]; app.Extends && file != nil {
		out.Keys, out.Rules = slices.Clone(file.Keys), file.Rules
	}
	for _, k := range app.Keys {
		out.Keys = append(out.Keys, config.Key{Key: app.ID + "." + k.ID + ":" + k.Secret})
	}
	return out
}

// Configured returns an app of the configuration as the control API shows it, or nil.
func (s Schema) Configured(id string) *provision.App {
	a := s.Apps[id]
	if a == nil {
		return nil
	}
	shown := &provision.App{ID: id}
	for _, k := range a.Keys {
		_, id, _, _ := auth.ParseKey(k.Key) // was validated
		shown.Keys = append(shown.Keys, provision.Key{ID: id, Capability: k.Capability, Revocable: k.RevocableTokens, Passive: k.Passive})
	}
	for _, n := range a.Namespaces {
		shown.Namespaces = append(shown.Namespaces, partOf(n.ID, n))
	}
	for _, r := range a.Rules {
		r.Target = withoutCredentials(r.Target)
		shown.Rules = append(shown.Rules, partOf(r.ID, r))
	}
	return shown
}

// withoutCredentials is a target of the configuration as it is shown. Nobody changes it there, so nobody needs them.
func withoutCredentials(t config.Target) config.Target {
	t.URL, t.Headers = redact.URL(t.URL), maps.Clone(t.Headers)
	for name := range t.Headers {
		t.Headers[name] = redact.Hidden
	}
	return t
}

func partOf(id string, part any) provision.Part {
	return provision.Part{ID: id, Record: config.Record(part), Shown: config.Document(part)}
}

// Problems are those of the configuration as the control API has them.
func Problems(problems []config.Problem) (list []control.Problem) {
	for _, p := range problems {
		list = append(list, control.Problem{Field: p.Key, Message: p.Text, Code: p.Code})
	}
	return list
}

// For how long messages are kept in a namespace that Ably's API calls persisted, and the last one of a channel where it says persistLast.
const (
	persistedFor = 72 * time.Hour
	lastKeptFor  = 365 * 24 * time.Hour
)

// Namespace is a namespace of the log as the configuration has it.
func Namespace(n auth.Namespace) (config.Namespace, error) {
	if n.Config != nil {
		given, err := readRecord(n.Config)
		if err != nil {
			return config.Namespace{}, err
		}
		ns, problems := config.ReadNamespace(config.App{ID: "app"}, given)
		if len(problems) > 0 {
			return ns, errors.New(problems[0].String())
		}
		return ns, nil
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

// Overrides is what a namespace sets for its channels.
func Overrides(n config.Namespace) authority.Namespace {
	return authority.Namespace{
		VacatedDelay: n.VacatedDelay, LossGrace: n.LossGrace, PresenceMembers: n.PresenceMembers,
		OccupiedByConnections: n.OccupiedBy == "connections", Mutable: n.MutableMessages, ForwardEdits: n.ForwardEdits,
		PersistAge: orZero(n.Persist), PersistMessages: orZero(n.PersistMessages), PersistBytes: orZero(n.PersistBytes),
		PersistLast: orZero(n.PersistLast),
	}
}

// readRecord reads a part of an app in the log, with whole numbers as such.
func readRecord(b []byte) (m map[string]any, err error) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	err = d.Decode(&m)
	return m, err
}
