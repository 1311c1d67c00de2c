package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// VariablesApp is the ID of the app that the INNKEEPER_APP_ variables configure.
const VariablesApp = "main"

const appPrefix = EnvPrefix + "APP_"

// appVariable sets one key of that app.
type appVariable struct {
	name string // without appPrefix
	path string // below the app; "[0]" is the only item of a list
	help string
}

var appVariables = []appVariable{
	{"SECRET", "keys[0].key", "Secret of the API key `main.root`, which has full access. Ably SDKs and the `innkeeper` command use it."},
	{"PUSHER_APP_ID", "pusher.app_id", "Pusher app ID. Together with the key and the secret, it enables Pusher's protocol."},
	{"PUSHER_KEY", "pusher.key", "Pusher key, which is public."},
	{"PUSHER_SECRET", "pusher.secret", "Pusher secret."},
	{"PUSHER_CLIENT_EVENTS", "pusher.client_events", "`true` allows client events, such as Laravel Echo's `whisper`."},
	{"PUSHER_WEBHOOK_URL", "pusher.webhooks[0].url", "Receiver of Pusher's webhooks, which are signed with the Pusher secret."},
	{"CENTRIFUGO_TOKEN_SECRET", "centrifugo.client.token.hmac_secret_key", "Secret of Centrifugo's tokens. It enables Centrifugo's protocol."},
	{"CENTRIFUGO_API_KEY", "centrifugo.http_api.key", "Key of Centrifugo's server API."},
	{"CENTRIFUGO_ALLOWED_ORIGINS", "centrifugo.client.allowed_origins", "Origins of the pages that may connect with Centrifugo's protocol, separated by commas."},
	{"WEBHOOK_URL", "rules[0].target.url", "Receiver of `occupied` and `vacated` for all protocols. It becomes the rule `webhook`."},
	{"WEBHOOK_SECRET", "rules[0].target.secrets", "Secret that signs those requests. Required with the URL. During a rotation, separate two secrets with a comma."},
	{"SETTINGS", "", "Any other keys of `apps[]`, as JSON or YAML. The variables above override it."},
}

func appVariableNames() (names []string) {
	for _, v := range appVariables {
		names = append(names, appPrefix+v.name, appPrefix+v.name+FileSuffix)
	}
	return names
}

// withAppVariables returns the apps of a parsed file with the values of readAppVariables applied.
func withAppVariables(apps any, values map[string]string, ps *problems) any {
	list, isList := apps.([]any)
	if len(values) == 0 || apps != nil && !isList { // the decoder reports the wrong type
		return apps
	}
	settings := parseAppSettings(values["SETTINGS"], ps)
	app := appOfVariables(values, settings, ps)
	i := slices.IndexFunc(list, func(item any) bool {
		other, _ := item.(map[string]any)
		return other["id"] == VariablesApp || other["id"] == filled(VariablesApp)
	})
	if i < 0 {
		i, list = len(list), append(list, map[string]any{})
	}
	attributeAppVariables(fmt.Sprintf("apps[%d].", i), values, settings, list[i].(map[string]any), ps)
	overlayApp(app, list[i].(map[string]any), values["SECRET"])
	list[i] = app
	return list
}

// readAppVariables returns the values by name, without the prefix. Forms for variables leave unused ones empty, so those count as unset.
// A variable that the file refers to has only the meaning that the file gives it.
func readAppVariables(environ, referenced []string, ps *problems) map[string]string {
	get := func(name string) string {
		if slices.Contains(referenced, name) {
			return ""
		}
		text, _ := lookup(environ, name)
		return text
	}
	values := map[string]string{}
	for _, v := range appVariables {
		name := appPrefix + v.name
		text, path := get(name), get(name+FileSuffix)
		if path != "" && text != "" {
			ps.add(name, "is also set by the variable %s; remove one of them", name+FileSuffix)
		} else if path != "" {
			var err error
			text, err = ReadSecret(path)
			if err != nil {
				ps.add(name+FileSuffix, "%v", err)
			}
		}
		if text != "" {
			values[v.name] = text
		}
	}
	return values
}

// parseAppSettings reads the value of INNKEEPER_APP_SETTINGS.
func parseAppSettings(text string, ps *problems) (settings map[string]any) {
	if err := yaml.Unmarshal([]byte(text), &settings); err != nil { // the error may repeat a secret
		ps.add(appPrefix+"SETTINGS", `is not a map in JSON or YAML; write keys of an app, such as {"member_events": true}`)
	}
	return settings
}

// appOfVariables builds the app without its API key.
func appOfVariables(values map[string]string, settings map[string]any, ps *problems) map[string]any {
	app := map[string]any{"id": VariablesApp}
	for _, v := range appVariables {
		switch text, set := values[v.name]; {
		case !set, v.name == "SECRET", v.name == "SETTINGS":
		case v.name == "CENTRIFUGO_ALLOWED_ORIGINS":
			setPath(app, v.path, separated(text))
		case strings.HasPrefix(v.path, "centrifugo."):
			setPath(app, v.path, text)
		default:
			setPath(app, v.path, filled(text))
		}
	}
	if rules, ok := app["rules"].([]any); ok {
		maps.Copy(rules[0].(map[string]any), map[string]any{"id": "webhook", "source": "channel.state"})
	}
	if values["WEBHOOK_URL"] != "" && values["WEBHOOK_SECRET"] == "" {
		ps.add(appPrefix+"WEBHOOK_SECRET", "is not set, so requests would not be signed; generate a secret with: echo whsec_$(openssl rand -base64 24)")
	}
	_ = underlay(settings, app) // never fails
	return app
}

// setPath sets the key at an appVariable's path, and creates the sections above it.
func setPath(section map[string]any, path string, value any) {
	key, rest, nested := strings.Cut(path, ".")
	if !nested {
		section[key] = value
		return
	}
	key, isList := strings.CutSuffix(key, "[0]")
	if section[key] == nil && isList {
		section[key] = []any{map[string]any{}}
	} else if section[key] == nil {
		section[key] = map[string]any{}
	}
	next := section[key]
	if isList {
		next = next.([]any)[0]
	}
	setPath(next.(map[string]any), rest, value)
}

// overlayApp adds to app what only the file has. If there is a secret, it replaces or adds the root key and keeps the other keys.
func overlayApp(app, file map[string]any, secret string) {
	_ = underlay(file, app) // never fails
	if secret == "" {
		return
	}
	const root = VariablesApp + ".root:"
	keys, _ := app["keys"].([]any)
	keys = slices.DeleteFunc(slices.Clone(keys), func(item any) bool {
		key, _ := item.(map[string]any)
		return strings.HasPrefix(fmt.Sprint(key["key"]), root)
	})
	app["keys"] = slices.Insert(keys, 0, any(map[string]any{"key": root + secret, "capability": map[string]any{"[*]*": []any{"*"}}}))
}

// attributeAppVariables makes problems name the variable that set a key, or that would set a missing one.
func attributeAppVariables(at string, values map[string]string, settings, file map[string]any, ps *problems) {
	for _, v := range appVariables {
		section := v.path[:max(0, strings.IndexAny(v.path, ".["))]
		wouldSet := file[section] == nil && settings[section] == nil
		if v.path != "" && (values[v.name] != "" || wouldSet) {
			ps.from[at+v.path] = "variable " + appPrefix + v.name
			ps.from[at+v.path+"[0]"] = ps.from[at+v.path]
		}
	}
}
