package compat

import (
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/raftstore"
	"innkeeper/transport/auth"
)

// The audit covers everything that reaches an older node through the partition log without stopping it: settings of apps, fields of
// stored apps, and tables. Each needs one decision: it is in firstRelease, in protocol.AppSettings, in gated or in ungated.
//
// Settings outside apps are local to a node, and an older release refuses a file that has unknown ones. Log commands, frames and link
// kinds are audited by TestReleasedLanguage, TestReleasedFrames and TestReleasedKinds.

// firstRelease lists what version 0.1 knows. Never add to it.
var firstRelease = strings.Fields(`
	setting:id setting:account setting:lifecycle
	setting:keys.key setting:keys.capability setting:keys.revocable_tokens
	setting:namespaces.id setting:namespaces.vacated_delay setting:namespaces.occupied_by setting:namespaces.presence_members
	setting:namespaces.mutable_messages
	setting:rules.id setting:rules.source setting:rules.channels setting:rules.target.url setting:rules.target.format
	setting:rules.target.mode setting:rules.target.encoding setting:rules.target.signing_key setting:rules.target.headers
	setting:rules.target.secrets setting:rules.target.timeout setting:rules.target.lanes setting:rules.target.batch_size
	setting:rules.target.linger setting:rules.target.tls.ca_file setting:rules.target.tls.cert_file setting:rules.target.tls.key_file
	setting:rules.target.tls.server_name setting:rules.target.tls.insecure_skip_verify

	field:id field:accountId field:created field:managed field:extends field:name field:disabled field:modified field:channels field:limits
	field:rules.id field:rules.created field:rules.modified field:rules.disabled field:rules.after field:rules.gapFrom field:rules.config
	field:keys.id field:keys.secret field:keys.capability field:keys.revocableTokens field:keys.name field:keys.revoked field:keys.created
	field:keys.modified
	field:namespaces.id field:namespaces.pushEnabled field:namespaces.mutableMessages field:namespaces.occupiedBy
	field:namespaces.vacatedDelay field:namespaces.presenceMembers field:namespaces.config field:namespaces.created field:namespaces.modified

	table:apps table:revocations table:nonces table:limits table:limit-levels table:meter table:meter-taken table:stats
`)

// sample is a Usage whose apps have not been resolved.
type sample struct {
	Apps                       []config.App
	RuntimeApps                map[string]auth.App
	Applied                    *applied.Apps
	MemberEvents, RegionEvents bool
}

func requiredBy(s sample) (protocol.Feature, bool) {
	u := Usage{Applied: s.Applied, MemberEvents: s.MemberEvents, RegionEvents: s.RegionEvents}
	for _, app := range s.Apps {
		u.Apps = append(u.Apps, definition.Resolve(definition.Sources{File: &app}))
	}
	for id, row := range s.RuntimeApps {
		u.Apps = append(u.Apps, definition.Resolve(definition.Sources{ID: id, Row: &row}))
	}
	return Required(u)
}

func fileNamespace(n config.Namespace) sample {
	return sample{Apps: []config.App{{Namespaces: []config.Namespace{{ID: "plain"}, n}}}}
}

func runtimeNamespace(n auth.Namespace) sample {
	return sample{RuntimeApps: map[string]auth.App{"shop": {Namespaces: []auth.Namespace{n}}}}
}

// gated has an example of each feature that must raise the level.
var gated = map[string]struct {
	level   raftstore.Level
	example sample
}{
	"setting:namespaces.forward_edits":    {raftstore.Level7, fileNamespace(config.Namespace{ForwardEdits: true})},
	"setting:namespaces.loss_grace":       {raftstore.Level7, fileNamespace(config.Namespace{LossGrace: new(time.Minute)})},
	"setting:namespaces.persist":          {raftstore.Level2, fileNamespace(config.Namespace{Persist: new(time.Hour)})},
	"setting:namespaces.persist_messages": {raftstore.Level2, fileNamespace(config.Namespace{PersistMessages: new(10)})},
	"setting:namespaces.persist_last":     {raftstore.Level2, fileNamespace(config.Namespace{PersistLast: new(time.Hour)})},
	"setting:namespaces.persist_bytes":    {raftstore.Level2, runtimeNamespace(auth.Namespace{Config: json.RawMessage(`{"id":"a","persist_bytes":1048576}`)})},
	"field:namespaces.persisted":          {raftstore.Level2, runtimeNamespace(auth.Namespace{Persisted: true})},
	"field:namespaces.persistLast":        {raftstore.Level2, runtimeNamespace(auth.Namespace{PersistLast: true})},
	"setting:keys.passive":                {raftstore.Level4, sample{Apps: []config.App{{Keys: []config.Key{{Key: "a.b:c", Passive: true}}}}}},
	"field:keys.passive":                  {raftstore.Level4, sample{RuntimeApps: map[string]auth.App{"shop": {Keys: []auth.AppKey{{Passive: true}}}}}},
	"setting:member_events":               {raftstore.Level3, sample{MemberEvents: true}},
	"setting:plan":                        {raftstore.Level4, sample{Apps: []config.App{{Plan: "free"}}}},
	"setting:limits":                      {raftstore.Level4, sample{Apps: []config.App{{Limits: config.LimitSet{"channels": {Hard: 1}}}}}},
	"setting:outboxes":                    {raftstore.Level4, sample{Apps: []config.App{{Outboxes: []config.Outbox{{}}}}}},
	"setting:pusher":                      {raftstore.Level3, sample{Apps: []config.App{{Pusher: &config.Pusher{}}}}},
	"setting:centrifugo":                  {raftstore.Level3, sample{Apps: []config.App{{Centrifugo: map[string]any{}}}}},
	"field:dialects":                      {raftstore.Level3, sample{RuntimeApps: map[string]auth.App{"shop": {Dialects: map[string]json.RawMessage{"centrifugo": []byte("{}")}}}}},
	"table:configuration":                 {raftstore.Level2, sample{Applied: &applied.Apps{By: "deploy"}}},

	"setting:rules.target.kafka.compression": {raftstore.Level7, sample{RuntimeApps: map[string]auth.App{
		"shop": {Rules: []auth.Rule{{Config: json.RawMessage(`{"target":{"kafka":{"compression":"none"}}}`)}}},
	}}},
}

const issuersReason = "set in files only, which an older node refuses; without the setting it rejects the issuer's tokens"

// ungated says why a feature needs no entry in features.
var ungated = map[string]string{
	"setting:issuers.issuer":                   issuersReason,
	"setting:issuers.audience":                 issuersReason,
	"setting:issuers.key":                      issuersReason,
	"setting:issuers.jwks_url":                 issuersReason,
	"setting:issuers.keys_file":                issuersReason,
	"setting:issuers.client_id_claim":          issuersReason,
	"setting:issuers.capability_claim":         issuersReason,
	"setting:issuers.tls.ca_file":              issuersReason,
	"setting:issuers.tls.cert_file":            issuersReason,
	"setting:issuers.tls.key_file":             issuersReason,
	"setting:issuers.tls.server_name":          issuersReason,
	"setting:issuers.tls.insecure_skip_verify": issuersReason,

	"field:deleting": "an older owner keeps the normal vacate delay while the app is deleted",

	"table:member-attributes":      "an older node ignores zones, and newer owners still keep a replica in another zone",
	"table:versions":               "holds the levels; a node without a row counts as the first release",
	"table:parked":                 "the dispatcher calls Require before it writes a row",
	"table:blocked-users":          "the control API calls Require before it writes a row",
	"table:revoked-secrets":        "the control API calls Require before it writes a row",
	"table:incarnations":           "written only while all members support it, and a removal calls Require first",
	"table:message-store":          "only makes a node open its store; an older node opens it when a namespace sets persist, as it always did",
	"table:pusher-webhooks":        "the leader calls Require before it writes a row",
	"table:pusher-public":          "matters only for Pusher apps, which are gated",
	"table:centrifugo-revocations": "matters only for Centrifugo apps, which are gated",

	"field:rules.resumed":  "an older node sends no gap marker for an occupancy rule, as it always did",
	"table:restores":       "an older node ignores it, and sends no gap marker after a restore, as it always did",
	"table:open-requests":  "written only while all members support it; an older node ignores the rows, which expire within two minutes",
	"table:pending-counts": "the owner of a channel calls Require before it writes a row",

	"table:outbox-checkpoints": "written only while all nodes have level 5; an older node repeats rows, as it always did",

	"table:accounts":        "the control API calls Require before it writes a row",
	"table:account-tokens":  "the control API calls Require before it writes a row",
	"table:attributions":    "written only while all members support it; a later leader records what an older one has left out",
	"table:usage-coverage":  "an older node ignores it and reports no gaps, as it always did; waiting for a level would leave a restore unmarked",
	"table:usage-watermark": "written only while all members support it; an older leader does not reopen the minutes before it",

	"table:usage":        "the meter calls Require before it writes a row that an older leader would miss",
	"table:usage-blocks": "the leader calls Require before it writes a row",
	"table:replicas":     "owners detect a row that an older owner has not maintained by its epoch",
	"table:forgotten":    "matters only for stored messages, which are gated",
	"table:full-disks":   "matters only for stored messages, which are gated",
	"table:certificates": "read only by nodes with node.tls.acme, which an older node refuses",
	"table:audit":        "informational; changes made through an older node are not recorded",
	"table:recovery":     "restore --copy raises the level itself; the backup schedule is informational, and must not rule out a rollback",
	"table:sessions":     "rows expire within 12 hours, so a sign-out is no reason to rule out a rollback permanently",
}

// leaves lists the paths of the tagged fields of a struct.
func leaves(t reflect.Type, tag, prefix string) (paths []string) {
	for i := range t.NumField() {
		field := t.Field(i)
		name, _, _ := strings.Cut(field.Tag.Get(tag), ",")
		inner := field.Type
		for inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && !slices.Contains(config.Dialects(), name) && name != "outboxes" { // these are gated as a whole
			paths = append(paths, leaves(inner, tag, prefix+name+".")...)
		} else {
			paths = append(paths, prefix+name)
		}
	}
	return paths
}

// tableConstant matches the declaration of a table's name: an identifier that begins or ends with "table", or is Name.
var tableConstant = regexp.MustCompile(`(?m)^(?:const |\t)(?:[tT]able\w*|\w+Table|Name)(?:, \w+)* += "([a-z][a-z0-9_-]*)"`)

// tables lists the tables of the partition log that the product's source code declares.
func tables(t *testing.T) (names []string) {
	for _, dir := range []string{"archive", "channel", "cluster", "cmd/node", "raftstore", "transport"} {
		err := filepath.WalkDir(filepath.Join("../../../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, match := range tableConstant.FindAllSubmatch(source, -1) {
				names = append(names, "table:"+string(match[1]))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

func TestEveryFeatureHasAVersionDecision(t *testing.T) {
	found := slices.Concat(leaves(reflect.TypeFor[config.App](), "koanf", "setting:"), leaves(reflect.TypeFor[auth.App](), "json", "field:"), tables(t))
	decided := slices.Concat(firstRelease, targetSettings(), slices.Collect(maps.Keys(gated)), slices.Collect(maps.Keys(ungated)))
	for _, name := range found {
		hasRow := slices.ContainsFunc(protocol.AppSettings, func(s protocol.AppSetting) bool { return "setting:"+s.Path == name })
		if !hasRow && !slices.Contains(decided, name) {
			t.Errorf("%s has no version decision. If an older node would do harm by ignoring it, add it to protocol.AppSettings, or to definition.App.Features and gated; otherwise give the reason in ungated", name)
		}
	}
	for _, name := range decided {
		if !slices.Contains(found, name) {
			t.Errorf("%s has a version decision, but the audit does not find it", name)
		}
	}
}

func TestGatedFeaturesRequireTheirLevel(t *testing.T) {
	for name, want := range gated {
		if got, _ := requiredBy(want.example); raftstore.Level(got.Level()) != want.level {
			t.Errorf("%s requires level %d, want %d", name, got.Level(), want.level)
		}
	}
	if got, _ := requiredBy(sample{RegionEvents: true}); raftstore.Level(got.Level()) != raftstore.Level3 {
		t.Errorf("region events require level %d, want 3", got.Level())
	}
	worker := auth.App{Keys: []auth.AppKey{{Capability: `{"feed:*":["work"]}`}}}
	if got, _ := requiredBy(sample{RuntimeApps: map[string]auth.App{"shop": worker}}); raftstore.Level(got.Level()) != raftstore.Level4 {
		t.Errorf("the work operation requires level %d, want 4", got.Level())
	}
	plain := fileNamespace(config.Namespace{MutableMessages: true})
	plain.RuntimeApps = runtimeNamespace(auth.Namespace{MutableMessages: true}).RuntimeApps
	if f, ok := requiredBy(plain); ok {
		t.Errorf("features of the first release require %q", f)
	}
}
