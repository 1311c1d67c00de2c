package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/v2"

	"innkeeper/transport/filekind"
)

// FileEnv is the variable that names the configuration file. It is not a setting itself.
const FileEnv = EnvPrefix + "CONFIG"

// SoketiEnv is the variable that makes a node serve the app of the SOKETI_ variables.
const SoketiEnv = EnvPrefix + "SOKETI_CONFIG"

// TokenEnv is the variable with the token that commands show to admin APIs. Nodes pay no heed to it: it is there for
// whoever works on their machine.
const TokenEnv = EnvPrefix + "ADMIN_TOKEN"

// Variables that tell commands whom to trust over TLS, and who they are. Nodes pay no heed to them either.
const (
	CAEnv         = EnvPrefix + "CA_FILE"
	ClientCertEnv = EnvPrefix + "CLIENT_CERT"
	ClientKeyEnv  = EnvPrefix + "CLIENT_KEY"
)

// Variables that tell commands which cluster they are for, with which key, and how to show the answer. Nodes ignore them.
const (
	ContextEnv = EnvPrefix + "CONTEXT"
	URLEnv     = EnvPrefix + "URL"
	KeyEnv     = EnvPrefix + "KEY"
	AdminEnv   = EnvPrefix + "ADMIN"
	JSONEnv    = EnvPrefix + "JSON"
)

// ofCommands are variables that are no settings.
var ofCommands = []string{FileEnv, CentrifugoFileEnv, SoketiEnv, TokenEnv, TokenEnv + FileSuffix, CAEnv, ClientCertEnv, ClientKeyEnv,
	ContextEnv, URLEnv, KeyEnv, KeyEnv + FileSuffix, AdminEnv, JSONEnv,
	EnvPrefix + "CHANNEL", EnvPrefix + "FENCING_TOKEN", EnvPrefix + "SINCE_MS", EnvPrefix + "TOKEN", EnvPrefix + "DIRECT_URL", EnvPrefix + "FINAL_RUN", EnvPrefix + "AFTER", // set by innkeeper work
}

// FileSuffix ends the name of a variable that names a file with the value.
const FileSuffix = "_FILE"

// Load reads a configuration: defaults, below the file (path "" is none), below the variables of environ ("NAME=value",
// as from os.Environ), below the flags (path → text). Everything wrong is returned together as *Error; a file that
// cannot be read or parsed is an error of its own.
func Load(path string, environ []string, flags map[string]string) (Config, error) {
	cfg, _, err := LoadWarned(path, environ, flags)
	return cfg, err
}

// LoadWarned is Load, and says what was accepted and is probably a mistake.
func LoadWarned(path string, environ []string, flags map[string]string) (cfg Config, warnings []Problem, err error) {
	text, err := readConfig(path)
	if err != nil {
		return Config{}, nil, err
	}
	return parse(nil, path, text, environ, flags)
}

// Start is Generate and LoadWarned. It reads the file once, so that it may be a pipe.
func Start(path string, environ []string, flags map[string]string) (cfg Config, made []Generated, warnings []Problem, err error) {
	return StartOver(nil, path, environ, flags)
}

// readConfig reads a configuration file; the path "" is none.
func readConfig(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	full, err := ExpandHome(path)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	text, err := readBoundedFile(full)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("configuration %s: there is no such file; check the path, or start from docs/innkeeper.yaml", path)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("configuration %s: is not readable by this user; check the owner and mode of the file", path)
	case err != nil:
		return nil, fmt.Errorf("configuration %s: %w", path, err)
	}
	if err := filekind.Check("the file", text, "an Innkeeper configuration, which is YAML in UTF-8", filekind.Config); err != nil {
		return nil, fmt.Errorf("configuration %s: %w", path, err)
	}
	return text, nil
}

// textOf is a file that was read, as koanf takes it.
type textOf []byte

// ReadBytes implements koanf.Provider.
func (t textOf) ReadBytes() ([]byte, error) { return t, nil }

// Read implements koanf.Provider.
func (textOf) Read() (map[string]any, error) { return nil, errors.ErrUnsupported }

// parse is LoadWarned of a file that was read.
func parse(base map[string]any, path string, text []byte, environ []string, flags map[string]string) (cfg Config, warnings []Problem, err error) {
	return parseWith(invent, base, path, text, environ, flags)
}

// parseWith is parse with a source for the secrets that have not been generated yet.
func parseWith(missing secretSource, base map[string]any, path string, text []byte, environ []string, flags map[string]string) (Config, []Problem, error) {
	ps := &problems{from: map[string]string{}, meant: map[string]bool{}}
	k, consumed, err := parseLayers(missing, base, path, text, environ, ps)
	if err != nil {
		return Config{}, nil, err
	}
	return merge(k, Default(), path, environ, flags, ps, consumed)
}

// parseLayers combines base, a file and the app of the variables. consumed names the variables that k reflects.
func parseLayers(missing secretSource, base map[string]any, path string, text []byte, environ []string, ps *problems) (k *koanf.Koanf, consumed []string, err error) {
	k = koanf.New(".")
	fill := &filling{environ: environ, missing: missing}
	if path != "" {
		if err := k.Load(textOf(text), fill); err != nil {
			return nil, nil, fileError(path, text, err)
		}
		if len(k.Keys()) == 0 {
			return nil, nil, fmt.Errorf("configuration %s: the file is empty; add settings, such as node: {data_dir: ./data}, or run without a file", path)
		}
	}
	// Each of these layers makes koanf copy all apps, so an empty one is skipped.
	if len(base) > 0 {
		if err := k.Load(confmap.Provider(base, ""), nil, koanf.WithMergeFunc(underlay)); err != nil {
			return nil, nil, fmt.Errorf("configuration: %w", err)
		}
	}
	if values := readAppVariables(environ, fill.referenced, ps); len(values) > 0 {
		apps := withAppVariables(k.Get("apps"), values, ps)
		_ = k.Load(confmap.Provider(map[string]any{"apps": apps}, ""), nil) // never fails
	}
	return k, append(appVariableNames(), fill.referenced...), nil
}

// Override sets variables and flags over a configuration that was put together by code, and checks the result.
func Override(base Config, environ []string, flags map[string]string) (Config, error) {
	base.complete()
	cfg, _, err := merge(koanf.New("."), base, "", environ, flags, &problems{from: map[string]string{}, meant: map[string]bool{}}, nil)
	return cfg, err
}

// merge sets what k holds (the file), variables and flags over base. consumed names the variables that k already reflects.
func merge(k *koanf.Koanf, base Config, path string, environ []string, flags map[string]string, ps *problems, consumed []string) (Config, []Problem, error) {
	layers := overrides{problems: ps, settings: map[string]Setting{}, base: &base, consumed: consumed}
	for _, s := range Settings() {
		layers.settings[s.Path] = s
	}
	if err := errors.Join(layers.env(k, environ), layers.flags(k, flags)); err != nil {
		return Config{}, nil, fmt.Errorf("configuration: %w", err)
	}

	cfg := base
	decoder{ps}.section("", k.Raw(), reflect.ValueOf(&cfg).Elem())
	fillLists(&cfg)
	if k.Exists("node.join") && !k.Exists("node.bootstrap_expect") {
		cfg.Node.BootstrapExpect = cfg.Node.expect()
	}
	if dir, err := ExpandHome(cfg.Node.DataDir); err != nil {
		ps.add("node.data_dir", "%v", err)
	} else {
		cfg.Node.DataDir = dir
	}
	ps.expandFiles(&cfg.Node)
	checker{problems: ps, cfg: &cfg}.all()
	if len(ps.list) > 0 {
		return Config{}, nil, &Error{File: path, Problems: ps.list}
	}
	valid := checker{problems: ps, cfg: &cfg}
	valid.deployment()
	valid.sources(environ, flags, consumed)
	return cfg, ps.odd, nil
}

// complete sets the defaults that a program may omit from a Config.
func (cfg *Config) complete() {
	cfg.Channels.PerConnection = cmp.Or(cfg.Channels.PerConnection, Default().Channels.PerConnection)
	cfg.Channels.Replicas = cmp.Or(cfg.Channels.Replicas, Default().Channels.Replicas)
}

// Completed returns cfg with the defaults that a program may omit.
func (cfg Config) Completed() Config {
	cfg.complete()
	cfg.Node.withoutCoreSettings()
	return cfg
}

// Validate checks a configuration that was put together by code. Unlike Load it sets no defaults.
func (cfg Config) Validate() error {
	cfg.complete()
	ps := &problems{}
	checker{problems: ps, cfg: &cfg}.all()
	if len(ps.list) > 0 {
		return &Error{Problems: ps.list}
	}
	return nil
}

func fileError(path string, content []byte, err error) error {
	if e, ok := errors.AsType[*lineError](err); ok {
		return fmt.Errorf("configuration %s: %w", path, e)
	}
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if m := anchor.FindStringSubmatch(text); m != nil {
		text = "a value begins with *, which refers to an undefined YAML anchor; put the value in quotes"
		if line := lineWith(content, "*"+m[1]); line > 0 {
			text = fmt.Sprintf("line %d: %s", line, text)
		}
	}
	if m := syntaxError.FindStringSubmatch(text); m != nil {
		text = cmp.Or(m[1], "line 1: ") + m[2] + "; look for tabs, no-break spaces and Markdown fences"
	}
	if strings.Contains(text, "cannot unmarshal") && strings.Contains(text, "into map") {
		text = "the file must be a map of sections such as node: and apps:"
	}
	return fmt.Errorf("configuration %s: not valid YAML: %s", path, repeated.ReplaceAllString(text, "…"))
}

// syntaxError matches the YAML library's errors about syntax. It omits the number of the first line.
var syntaxError = regexp.MustCompile(`^(line \d+: )?((?:found|mapping values|did not find|could not find) .*)`)

// What the YAML library repeats of a file in its errors, which can be a secret: the name of an anchor, and other values.
var (
	anchor   = regexp.MustCompile("^unknown anchor '(.*)' referenced")
	repeated = regexp.MustCompile("`.*`|map\\[.*")
)

// lineWith is the number of the first line of a file that holds a text, 0 when there is none.
func lineWith(content []byte, text string) int {
	before, _, found := strings.Cut(string(content), text)
	if !found {
		return 0
	}
	return strings.Count(before, "\n") + 1
}

// overrides are the sources that hold text: variables and flags.
type overrides struct {
	*problems
	settings map[string]Setting
	base     *Config  // what the file is set over
	consumed []string // variables that are known, although they are no settings
}

func (o overrides) env(k *koanf.Koanf, environ []string) error {
	byName := map[string]Setting{}
	for _, s := range o.settings {
		byName[s.Env] = s
	}
	return k.Load(env.Provider(".", env.Opt{
		Prefix:      EnvPrefix,
		EnvironFunc: func() []string { return slices.Sorted(slices.Values(environ)) },
		TransformFunc: func(name, text string) (string, any) {
			if s, ok := byName[name]; ok {
				if why := ambiguity(s, text); why != "" {
					o.from[s.Path] = "variable " + name
					o.add(s.Path, "%s", why)
					return "", nil
				}
				return o.replace(k, s, "variable "+name, bare(text))
			}
			if s, ok := byName[strings.TrimSuffix(name, FileSuffix)]; ok {
				return o.fromFile(s, name, bare(text), environ)
			}
			o.unknownVariable(name, text, slices.Sorted(maps.Keys(byName)))
			return "", nil
		},
	}), nil)
}

func (o overrides) flags(k *koanf.Koanf, flags map[string]string) error {
	values := map[string]any{}
	for _, path := range slices.Sorted(maps.Keys(flags)) {
		s, ok := o.settings[path]
		if !ok {
			o.add(path, "unknown flag; the nearest known one is --%s", nearest(path, slices.Sorted(maps.Keys(o.settings))))
			continue
		}
		if key, v := o.replace(k, s, "flag --"+path, flags[path]); key != "" {
			values[key] = v
		}
	}
	return k.Load(confmap.Provider(values, "."), nil)
}

// replace is take for a text that replaces what k holds.
func (o overrides) replace(k *koanf.Koanf, s Setting, from, text string) (string, any) {
	if s.Path == "admin.tokens" && len(bracketed(text)) > 0 {
		o.from[s.Path] = from
		o.add(s.Path, "is in brackets, which could be part of the tokens; remove them and any quotes in the %s, and where the tokens are used", from)
		return "", nil
	}
	if s.Path == "admin.tokens" && !o.tokensBelow(k) {
		if v, err := parseText(s.Path, s.typ, text); err == nil && blank(s.Path, v) != "" {
			o.from[s.Path] = from
			o.warn(s.Path, "is empty, so there are no tokens; write one, or remove the %s", from)
			return s.Path, v
		}
	}
	return o.take(s, from, text)
}

// take turns one text into a value; "" for the key means that there is none to set.
func (o overrides) take(s Setting, from, text string) (string, any) {
	v, err := parseText(s.Path, s.typ, text)
	o.from[s.Path] = from
	if err != nil {
		o.add(s.Path, "%v", err)
		return "", nil
	}
	if why := blank(s.Path, v); why != "" {
		o.add(s.Path, "is empty, so %s; write a value, or remove the %s", why, from)
		return "", nil
	}
	return s.Path, v
}

// fromFile takes the value of a setting from the file that the variable NAME_FILE names.
func (o overrides) fromFile(s Setting, name, path string, environ []string) (string, any) {
	from := "variable " + name
	if _, both := lookup(environ, s.Env); both {
		o.from[s.Path] = from
		o.add(s.Path, "is set by the variable %s as well; remove one of them", s.Env)
		return "", nil
	}
	text, err := ReadSecret(path)
	if err != nil {
		o.from[s.Path] = from
		o.add(s.Path, "%v", err)
		return "", nil
	}
	return o.take(s, from, text)
}

func (o overrides) unknownVariable(name, text string, known []string) {
	if slices.Contains(ofCommands, name) || slices.Contains(o.consumed, name) || isServiceLink(name, text) {
		return
	}
	if strings.HasPrefix(name, EnvPrefix+"APPS") {
		o.add(name, "unknown variable; apps, with their keys, namespaces and rules, are set in the file only, except for the app that the %s variables define", appPrefix)
		return
	}
	o.add(name, "unknown variable; the nearest known one is %s", nearest(name, slices.Concat(known, o.consumed)))
}
