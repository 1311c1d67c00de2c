package config

import (
	"flag"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

var update = flag.Bool("update", false, "write the generated files; see scripts/generate")

const referenceIntro = `# Configuration

<!-- Generated from cmd/node/config. Do not edit; run scripts/generate. -->

This page lists every setting by its path in the configuration file. The same settings are available as an [annotated file](../innkeeper.yaml).
Validate a file with ` + "`innkeeper config check FILE`" + `.

- Every setting outside a list or map is also a flag (` + "`--node.listen`" + `) and an environment variable (` + "`INNKEEPER_NODE_LISTEN`" + `). Separate list items
  with commas. Append ` + "`_FILE`" + ` to a variable's name to read its value from a file.
- Flags override environment variables, which override the file.
- Durations need a unit, such as ` + "`500ms`" + `, ` + "`5s`" + `, ` + "`2m`" + `, ` + "`1h`" + ` or ` + "`1d`" + `. Sizes may have a binary unit: ` + "`512MB`" + ` is 512 × 1024 × 1024 bytes.
- Any value can [refer to](../deploy/secrets.md#references-in-the-configuration) an environment variable with ` + "`${NAME}`" + ` or a file with ` + "`${file:PATH}`" + `.
- The *Reload* column shows whether SIGHUP applies a change or the node must be restarted.
`

var appVariablesIntro = strings.ReplaceAll(`
## App variables

These variables define the app ~main~ [without a file](../deploy/platforms.md). If the file has that app, they override its keys.
Each has a ~_FILE~ variant. A variable has no effect if it is empty, or if the file refers to it with ~${NAME}~.

| Variable | Meaning |
| --- | --- |
`, "~", "`")

var autoConfigureReference = strings.ReplaceAll(`
## Automatic configuration

With ~node.auto_configure~, ~serve~ adds the port in ~PORT~ and the port of a [replaced server](../deploy/containers.md#replace-centrifugo-or-soketi)
to ~node.extra_listen~, on the host of ~node.listen~. It logs a warning and skips a port that is invalid or belongs to another listener.

At startup, it also selects the first of these sources that is present:

| Source | Equivalent variable |
| --- | --- |
| ~SOKETI_~ variables that include ~SOKETI_DEFAULT_APP_SECRET~ | ~INNKEEPER_SOKETI_CONFIG=env~ |
| ~config.json~, ~.yaml~, ~.yml~ or ~.toml~ in ~/centrifugo~ or ~/etc/centrifugo~ | ~INNKEEPER_CENTRIFUGO_CONFIG=FILE~ |
| ~CENTRIFUGO_~ variables | ~INNKEEPER_CENTRIFUGO_CONFIG=env~ |

Backends use the same variable names. The node therefore skips a source if an app already serves its protocol, or if the data
directory has been used without that source. It then logs the equivalent variable, which you can set to import the source explicitly. ~config check~ and ~config apply~
need the equivalent variable too.

A new node also skips variables, and logs the reason, if they are invalid, set an admin password, enable TLS, or let anyone use their app,
as ~client.insecure~ and soketi's default secret do.
`, "~", "`")

// setting is a row of the reference.
type setting struct{ path, what, kind, value, example, reload string }

var defaultInHelp = regexp.MustCompile(`(?s) ?Default: (.+)\.$`)

// noZeros shortens 1h0m0s to 1h.
var noZeros = regexp.MustCompile(`([hm])0m?0?s?$`)

// sections are all settings by the section that they stand in, in the order of the file.
func sections(t reflect.Type, v reflect.Value, at string, add func(section string, rows []setting)) {
	var rows []setting
	var below []func()
	for i := range t.NumField() {
		f, path := t.Field(i), join(at, t.Field(i).Tag.Get("koanf"))
		list := f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct
		switch {
		case f.Type.Kind() == reflect.Struct:
			below = append(below, func() { sections(f.Type, v.Field(i), path, add) })
			continue
		case f.Type.Kind() == reflect.Pointer && f.Type.Elem().Kind() == reflect.Struct:
			below = append(below, func() { sections(f.Type.Elem(), reflect.Zero(f.Type.Elem()), path, add) })
			continue
		case list:
			below = append(below, func() { sections(f.Type.Elem(), reflect.Zero(f.Type.Elem()), path+"[]", add) })
			continue
		}
		s := setting{path: path, what: f.Tag.Get("help"), kind: kindName(f.Type), value: display(v.Field(i)), example: f.Tag.Get("example")}
		if m := defaultInHelp.FindStringSubmatch(s.what); m != nil {
			s.what, s.value = strings.TrimSuffix(s.what, m[0]), m[1]
		} else if s.value != "" {
			if s.kind == "duration" {
				s.value = noZeros.ReplaceAllString(s.value, "$1")
			}
			s.value = "`" + s.value + "`"
		}
		if isSize(path) {
			s.kind = "bytes"
		}
		s.reload = map[string]string{"yes": "yes", "files": "yes, unless it turns TLS on or off", "": "restart"}[f.Tag.Get("reload")]
		rows = append(rows, s)
	}
	if len(rows) > 0 {
		add(at, rows)
	}
	for _, fn := range below {
		fn()
	}
}

// TestReference: docs/reference/configuration.md has every setting, with an example that is accepted.
func TestReference(t *testing.T) {
	var b strings.Builder
	b.WriteString(referenceIntro)
	sections(reflect.TypeFor[Config](), reflect.ValueOf(Default()), "", func(section string, rows []setting) {
		fmt.Fprintf(&b, "\n%s %s\n\n| Setting | Meaning | Type | Default | Example | Reload |\n| --- | --- | --- | --- | --- | --- |\n",
			strings.Repeat("#", min(3, 2+strings.Count(section, "."))), section)
		for _, s := range rows {
			if s.what == "" || s.example == "" && s.value == "" {
				t.Errorf("%s needs the tags help and example in config.go", s.path)
			}
			s.checkExample(t)
			if s.example != "" {
				s.example = "`" + s.example + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", s.path, s.what, strings.ReplaceAll(s.kind, "|", " or "), s.value, s.example, s.reload)
		}
	})
	b.WriteString(appVariablesIntro)
	for _, v := range appVariables {
		fmt.Fprintf(&b, "| `%s%s` | %s |\n", appPrefix, v.name, v.help)
	}
	b.WriteString(autoConfigureReference)
	checkGenerated(t, "docs/reference/configuration.md", b.String())
}

func (s *setting) checkExample(t *testing.T) {
	if s.example == "" {
		return
	}
	var v any
	if err := yaml.Unmarshal([]byte(s.example), &v); err != nil {
		t.Errorf("%s: %v", s.path, err)
		return
	}
	path := strings.ReplaceAll(s.path, "[]", "[0]")
	in := v
	for _, part := range reverse(strings.Split(s.path, ".")) {
		name, list := strings.CutSuffix(part, "[]")
		if list {
			in = []any{in}
		}
		in = map[string]any{name: in}
	}
	ps := &problems{from: map[string]string{}, meant: map[string]bool{}}
	var cfg Config
	decoder{ps}.section("", in.(map[string]any), reflect.ValueOf(&cfg).Elem())
	for _, p := range append(ps.list, ps.odd...) {
		t.Errorf("the example of %s is not accepted: %v", path, p)
	}
}

func reverse(list []string) []string {
	out := make([]string, len(list))
	for i := range list {
		out[len(list)-1-i] = list[i]
	}
	return out
}
