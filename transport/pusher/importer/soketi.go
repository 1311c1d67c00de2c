package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"innkeeper/transport/pusher/webhook"
	"innkeeper/transport/redact"
)

const firstApp = "appManager.array.apps.0."

// soketiVariables maps the environment variables that matter here to their options.
var soketiVariables = map[string]string{
	"APP_MANAGER_DRIVER":                     "appManager.driver",
	"DEFAULT_APP_ID":                         firstApp + "id",
	"DEFAULT_APP_KEY":                        firstApp + "key",
	"DEFAULT_APP_SECRET":                     firstApp + "secret",
	"DEFAULT_APP_ENABLED":                    firstApp + "enabled",
	"DEFAULT_APP_ENABLE_CLIENT_MESSAGES":     firstApp + "enableClientMessages",
	"DEFAULT_APP_USER_AUTHENTICATION":        firstApp + "enableUserAuthentication",
	"DEFAULT_APP_WEBHOOKS":                   firstApp + "webhooks",
	"DEFAULT_APP_MAX_CONNS":                  firstApp + "maxConnections",
	"DEFAULT_APP_MAX_BACKEND_EVENTS_PER_SEC": firstApp + "maxBackendEventsPerSecond",
	"DEFAULT_APP_MAX_CLIENT_EVENTS_PER_SEC":  firstApp + "maxClientEventsPerSecond",
	"DEFAULT_APP_MAX_READ_REQ_PER_SEC":       firstApp + "maxReadRequestsPerSecond",
	"EVENT_MAX_SIZE_IN_KB":                   "eventLimits.maxPayloadInKb",
	"PRESENCE_MAX_MEMBERS":                   "presence.maxMembersPerChannel",
	"WEBHOOKS_BATCHING":                      "webhooks.batching.enabled",
	"SSL_CERT":                               "ssl.certPath",
	"SSL_KEY":                                "ssl.keyPath",
	"PORT":                                   "port",
}

// soketiLimits maps an app's limits to the names of Innkeeper's, which are not part of the configuration file.
var soketiLimits = [][2]string{
	{"maxConnections", "connections"}, {"maxBackendEventsPerSecond", "messageRate"}, {"maxClientEventsPerSecond", "connectionInRate"},
	{"maxReadRequestsPerSecond", "apiRequestRate"}, {"maxEventPayloadInKb", "messageSize"}, {"maxPresenceMembersPerChannel", "presenceMembers"},
}

// options holds soketi's settings by dotted path. soketi accepts both dotted keys and nested objects, so both are flattened.
type options map[string]string

// Soketi converts soketi's JSON configuration file, or a .env file with its variables.
func Soketi(text string) (Result, error) {
	o, err := readOptions(text)
	if err != nil {
		return Result{}, err
	}
	if driver := cmp.Or(o["appManager.driver"], "array"); driver != "array" {
		return Result{}, fmt.Errorf("the apps are in %.40s (appManager.driver), not in this file; export them as JSON under appManager.array.apps "+
			"and remove the driver", driver)
	}
	r := Result{Document: map[string]any{}}
	for _, app := range o.list("appManager.array.apps") {
		r.addSoketiApp(app, o)
	}
	if r.Document["apps"] == nil {
		return Result{}, errors.New("the file defines no enabled app; it needs appManager.array.apps or SOKETI_DEFAULT_APP_KEY")
	}
	port, err := strconv.ParseFloat(strings.TrimSpace(cmp.Or(o["port"], "6001")), 64) // JSON may write it as 6001.0
	if err != nil || !(port >= 1 && port <= 65535) || port != math.Trunc(port) {
		return Result{}, fmt.Errorf("the port %.40q is not valid; it must be a whole number from 1 to 65535", o["port"])
	}
	r.set("node", "listen", fmt.Sprintf(":%d", int(port)))
	if o["ssl.certPath"] != "" {
		r.set("node", "tls", map[string]any{"cert_file": o["ssl.certPath"], "key_file": o["ssl.keyPath"]})
	}
	if n, err := strconv.Atoi(o["presence.maxMembersPerChannel"]); err == nil && n > 0 {
		r.set("channels", "presence_members", n)
	}
	if kb := o["eventLimits.maxPayloadInKb"]; kb != "" {
		r.note("eventLimits.maxPayloadInKb is %s. Innkeeper allows 64 KB unless you set the limit messageSize (docs/limits.md).", kb)
	}
	if len(o.section("adapter"))+len(o.section("database"))+len(o.section("queue")) > 0 {
		r.note("adapter, database and queue are not needed: Innkeeper's nodes form a cluster and store webhook events themselves.")
	}
	return r, nil
}

var jsonStart = regexp.MustCompile(`(?m)^\s*\{`)

func readOptions(text string) (options, error) {
	o := options{}
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		return o, o.addJSON("", text)
	}
	vars, err := parseEnv(text)
	if err != nil && jsonStart.MatchString(text) {
		return nil, errors.New("invalid JSON: the file has text before the opening {; remove comments and Markdown fences")
	}
	for name, path := range soketiVariables {
		switch value := cmp.Or(vars["SOKETI_"+name], vars[name]); {
		case value == "":
		case name == "DEFAULT_APP_WEBHOOKS":
			if err := o.addJSON(path, value); err != nil {
				return nil, fmt.Errorf("SOKETI_%s: %w", name, err)
			}
		default:
			o[path] = value
		}
	}
	return o, err
}

func (o options) addJSON(path, text string) error {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber() // app IDs may be long numbers
	var value any
	err := decoder.Decode(&value)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("invalid JSON in line %d: %w", strings.Count(text[:min(int(syntax.Offset), len(text))], "\n")+1, err)
	}
	if err != nil {
		return fmt.Errorf("invalid JSON: %w", err)
	}
	if strings.TrimSpace(text[decoder.InputOffset():]) != "" {
		return errors.New("invalid JSON: more text follows the end of the value; remove it")
	}
	o.add(path, value)
	return nil
}

func (o options) add(path string, value any) {
	switch value := value.(type) {
	case nil:
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			o.add(strings.TrimPrefix(path+"."+key, "."), value[key])
		}
	case []any:
		for i, inner := range value {
			o.add(path+"."+strconv.Itoa(i), inner)
		}
	default:
		o[path] = fmt.Sprint(value)
	}
}

// section returns the options below a path.
func (o options) section(path string) options {
	inner := options{}
	for key, value := range o {
		if rest, ok := strings.CutPrefix(key, path+"."); ok {
			inner[rest] = value
		}
	}
	return inner
}

// list returns the elements of an array. An element that is not an object has its value under the empty key.
func (o options) list(path string) (list []options) {
	byIndex := map[int]options{}
	for key, value := range o.section(path) {
		index, rest, _ := strings.Cut(key, ".")
		if i, err := strconv.Atoi(index); err == nil {
			if byIndex[i] == nil {
				byIndex[i] = options{}
			}
			byIndex[i][rest] = value
		}
	}
	for _, i := range slices.Sorted(maps.Keys(byIndex)) {
		list = append(list, byIndex[i])
	}
	return list
}

var upperCase = regexp.MustCompile(`[A-Z]`)

// field returns an app's field, which may also have the name of its database column.
func (o options) field(name string) string {
	column := strings.ToLower(upperCase.ReplaceAllString(name, "_$0"))
	return cmp.Or(o[name], o[column], o[strings.TrimSuffix(column, "ond")]) // …_per_sec
}

func isOn(value string) bool { return value == "1" || strings.EqualFold(value, "true") }

func (r *Result) addSoketiApp(app, global options) {
	id := cmp.Or(app["id"], "app-id")
	if enabled := app["enabled"]; enabled != "" && !isOn(enabled) {
		r.note("The app %q is disabled and was left out.", id)
		return
	}
	pusher := map[string]any{"app_id": id, "key": cmp.Or(app["key"], "app-key"), "secret": cmp.Or(app["secret"], "app-secret")}
	for _, field := range []string{"id", "key"} {
		if app[field] == "" {
			r.note("The app %q has no %s, so it gets soketi's default, app-%[2]s. Check that your clients and backend use that.", id, field)
		}
	}
	if pusher["secret"] == "app-secret" {
		r.note("The app %q has soketi's default secret, which is publicly known. Replace it here and in your backend.", id)
	}
	if isOn(app.field("enableClientMessages")) {
		pusher["client_events"] = true
	}
	if isOn(app.field("enableUserAuthentication")) {
		pusher["authorize_within"] = cmp.Or(global["userAuthenticationTimeout"], "30000") + "ms"
		r.note("The app %q requires sign-in. With authorize_within, a subscription to a private or presence channel also suffices.", id)
	}
	if hooks := r.soketiWebhooks(id, app, isOn(global["webhooks.batching.enabled"])); len(hooks) > 0 {
		pusher["webhooks"] = hooks
	}
	for _, limit := range soketiLimits {
		if value := app.field(limit[0]); value != "" && !strings.HasPrefix(value, "-") {
			r.note("The app %q has %s %s. Set the limit %s once the cluster runs (docs/limits.md).", id, limit[0], value, limit[1])
		}
	}
	r.addApp(id, pusher)
}

// soketiWebhooks converts an app's webhooks, and merges those with the same URL.
func (r *Result) soketiWebhooks(id string, app options, batching bool) (list []any) {
	byURL := map[string]map[string]any{}
	for _, hook := range app.list("webhooks") {
		url, events := hook["url"], r.soketiEvents(id, hook)
		if url == "" || len(events) == 0 {
			r.note("A webhook of the app %q has no url or no event_types, and was left out. For AWS Lambda, add a rule.", id)
			continue
		}
		if len(hook.section("filter")) > 0 {
			r.note("The filter of the webhook %s is not supported, so it receives the events of all channels.", redact.URL(url))
		}
		out := byURL[url]
		if out == nil {
			out = map[string]any{"url": url, "events": []any{}}
			byURL[url], list = out, append(list, out)
		}
		for _, event := range events {
			if have := out["events"].([]any); !slices.Contains(have, any(event)) {
				out["events"] = append(have, event)
			}
		}
		for name, value := range hook.section("headers") {
			if out["headers"] == nil {
				out["headers"] = map[string]any{}
			}
			out["headers"].(map[string]any)[name] = value
		}
		if batching {
			out["batch_size"] = 100
		}
	}
	return list
}

func (r *Result) soketiEvents(id string, hook options) (events []string) {
	for _, element := range hook.list("event_types") {
		if event := element[""]; webhook.KindsOf(event) != 0 {
			events = append(events, event)
		} else {
			r.note("The webhook event %q of the app %q is unknown and was left out.", event, id)
		}
	}
	return events
}
