package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// decoder fills a Config from the plain values of the merged sources. Numbers, durations and switches may be written as people write
// them (values.go). Beyond that a value is taken only as what it is: a number is not text and text is not a list, so that a slip in the
// file is named instead of understood in some way.
type decoder struct{ *problems }

// section fills a struct from a map; keys without a field are problems.
func (d decoder) section(path string, in map[string]any, out reflect.Value) {
	keys := fieldKeys(out.Type())
	for _, key := range slices.Sorted(maps.Keys(in)) {
		if !slices.Contains(keys, key) && !d.full() {
			d.unknown(path, key, slices.Compact(slices.Sorted(slices.Values(keys))))
		}
	}
	for i, key := range keys {
		switch v, ok := in[key]; {
		case ok && v == nil:
			d.empty(join(path, key), out.Field(i))
		case ok:
			d.value(join(path, key), v, out.Field(i))
		}
	}
}

var fieldKeyCache sync.Map // reflect.Type to []string

// fieldKeys returns the key of each field of a struct. The result must not be modified.
func fieldKeys(t reflect.Type) (keys []string) {
	if cached, ok := fieldKeyCache.Load(t); ok {
		return cached.([]string)
	}
	for i := range t.NumField() {
		keys = append(keys, t.Field(i).Tag.Get("koanf"))
	}
	fieldKeyCache.Store(t, keys)
	return keys
}

// empty warns of a key without a value where a default takes effect, which may not be what was meant. Sections and lists without any
// entries mean what they look like.
func (d decoder) empty(path string, out reflect.Value) {
	_, key := splitPath(path)
	switch {
	case key == "capability":
		d.add(path, `has no value; write what the key may do, {} for nothing, or {"*": ["*"]} for everything on all ordinary channels`)
	case out.Kind() == reflect.Struct || out.Kind() == reflect.Slice || out.Kind() == reflect.Map:
	case display(out) != "":
		d.warn(path, "is empty, so the default applies: %s; write a value, or remove the line", display(out))
	case out.Kind() == reflect.Pointer:
		d.warn(path, "is empty, so the default applies; write a value, or remove the line")
	}
}

// maxKeyLength is the length of the longest unknown key that a problem repeats.
const maxKeyLength = 200

// maxSuggestions is the number of problems after which the search for a similar key, which takes milliseconds, is skipped.
const maxSuggestions = 50

// unknown notes a key that is not among those known at its place. Where no key is like it, it is not a slip of the pen but
// of another product, or of a place that does not have it: all that could stand there help more than the nearest.
func (d decoder) unknown(section, name string, here []string) {
	path := join(section, name)
	if meant := nested(withoutIndexes(section), name); meant != "" {
		d.add(path, "is a path, not a key; write %s", meant)
		return
	}
	if name, _, secret := strings.Cut(path, ":"); secret && isSecret(path) {
		path = name + ":***" // the key of an app, with a colon behind it
	}
	if len(name) > maxKeyLength { // comparing it with all known keys would take too long
		d.add(section, "has an unknown key of %d bytes; valid keys here: %s", len(name), strings.Join(here, ", "))
		return
	}
	if len(d.list) >= maxSuggestions {
		d.add(path, "unknown key; valid keys here: %s", strings.Join(here, ", "))
		return
	}
	near := nearest(withoutIndexes(path), knownPaths())
	parent, key := splitPath(path)
	nearParent, leaf := splitPath(near)
	if !alike(key, leaf) {
		d.add(path, "unknown key; valid keys here: %s", strings.Join(here, ", "))
		return
	}
	if nearParent == withoutIndexes(parent) {
		d.meant[join(parent, leaf)] = true
	}
	d.add(path, "unknown key; the nearest known one is %s", near)
}

// nested is how a key that is written as a path, such as node.listen, has to be written; "" if it is no path of a setting.
func nested(section, name string) string {
	if !strings.Contains(name, ".") || !slices.Contains(knownPaths(), join(section, name)) {
		return ""
	}
	steps := strings.Split(name, ".")
	return strings.Join(steps, ": {") + ": …" + strings.Repeat("}", len(steps)-1)
}

// withoutIndexes turns apps[3].keys[0].x into apps[].keys[].x.
func withoutIndexes(path string) string {
	var b strings.Builder
	skip := false
	for _, r := range path {
		if r == ']' {
			skip = false
		}
		if !skip {
			b.WriteRune(r)
		}
		if r == '[' {
			skip = true
		}
	}
	return b.String()
}

func (d decoder) value(path string, v any, out reflect.Value) {
	if d.full() {
		return
	}
	switch text := v.(type) {
	case unfilled:
		d.add(path, "%s", string(text))
		return
	case filled:
		plain, err := parseText(path, out.Type(), string(text))
		switch {
		case err != nil && isSecret(path):
			d.add(path, "the substituted value is not a valid %s", kindName(out.Type()))
			return
		case err != nil:
			d.add(path, "%v", err)
			return
		}
		if why := blank(path, plain); why != "" {
			d.add(path, "refers to an empty value, so %s; fill the variable or file, or remove the line", why)
			return
		}
		v = plain
	}
	if out.Type() == durationType {
		d.duration(path, v, out)
		return
	}
	if out.Type() == thresholdsType {
		d.thresholds(path, v, out)
		return
	}
	switch out.Kind() {
	case reflect.Pointer:
		elem := reflect.New(out.Type().Elem())
		before := len(d.list)
		if d.value(path, v, elem.Elem()); len(d.list) == before {
			out.Set(elem)
		}
	case reflect.Struct:
		if m, ok := v.(map[string]any); ok {
			d.section(path, m, out)
			return
		}
		d.wrongType(path, v, "a section with keys below it")
	case reflect.Slice:
		d.items(path, v, out)
	case reflect.Map:
		d.mapping(path, v, out)
	case reflect.Interface:
		d.freeForm(path, v, out)
	case reflect.String:
		if s, ok := v.(string); ok {
			if slices.Contains(caseless, withoutIndexes(path)) {
				s = strings.ToLower(s)
			}
			out.SetString(s)
			return
		}
		if m, ok := v.(map[string]any); ok && channelsPath.MatchString(path) {
			d.glob(path, m, out)
			return
		}
		d.wrongType(path, v, "text; put it in quotes")
	case reflect.Int:
		if text, ok := v.(string); ok && !isSecret(path) {
			n, err := parseNumber(path, text)
			if err != nil {
				d.add(path, "%v", err)
				return
			}
			v = n
		}
		if n, ok := v.(int); ok {
			out.SetInt(int64(n))
			return
		}
		d.wrongType(path, v, "a whole number")
	case reflect.Float64:
		if text, ok := v.(string); ok {
			share, err := parseShare(text)
			if err != nil {
				d.add(path, "%v", err)
				return
			}
			v = share
		}
		switch n := v.(type) {
		case int:
			out.SetFloat(float64(n))
		case float64:
			out.SetFloat(n)
		default:
			d.wrongType(path, v, wantShare)
		}
	case reflect.Bool:
		if text, ok := v.(string); ok && !isSecret(path) { // yes and on are texts in YAML 1.2
			b, err := parseSwitch(text)
			if err != nil {
				d.add(path, "%v", err)
				return
			}
			v = b
		}
		if b, ok := v.(bool); ok {
			out.SetBool(b)
			return
		}
		d.wrongType(path, v, "true or false")
	default:
		panic("config: no decoding for " + out.Type().String())
	}
}

// caseless are texts that mean the same in upper and lower case, and have the latter in a Config: words from a list, and host names.
var caseless = []string{
	"log.level", "log.format", "admin.anonymous", "admin.access[].role", "node.tls.acme.domains[]", "apps[].namespaces[].occupied_by",
	"apps[].rules[].source", "apps[].rules[].target.format", "apps[].rules[].target.mode", "apps[].rules[].target.encoding",
}

func (d decoder) duration(path string, v any, out reflect.Value) {
	s, ok := v.(string)
	if !ok {
		if n, isInt := v.(int); isInt && n == 0 {
			out.SetInt(0) // zero needs no unit
			return
		}
		d.wrongType(path, v, wantDuration)
		return
	}
	dur, err := ParseDuration(s)
	if err != nil {
		d.add(path, "%v", err)
		return
	}
	out.SetInt(int64(dur))
}

func (d decoder) items(path string, v any, out reflect.Value) {
	in, ok := v.([]any)
	if !ok {
		d.wrongType(path, v, "a list, such as [a, b], or one line with a dash for each")
		return
	}
	list := reflect.MakeSlice(out.Type(), 0, 0)
	for i, item := range in {
		if d.full() {
			break
		}
		list = reflect.Append(list, reflect.Zero(out.Type().Elem()))
		at := fmt.Sprintf("%s[%d]", path, i)
		if item == nil {
			d.add(at, "is empty; remove the entry or fill it")
			continue
		}
		d.value(at, item, list.Index(i))
	}
	out.Set(list)
}

func (d decoder) mapping(path string, v any, out reflect.Value) {
	in, ok := v.(map[string]any)
	if !ok {
		d.wrongType(path, v, "a map, such as {name: value}")
		return
	}
	m := reflect.MakeMapWithSize(out.Type(), len(in))
	for _, key := range slices.Sorted(maps.Keys(in)) {
		at := fmt.Sprintf("%s[%.*s]", path, maxProblemLength, key)
		if in[key] == nil {
			d.add(at, "is empty; remove the entry or fill it")
			continue
		}
		elem := reflect.New(out.Type().Elem()).Elem()
		d.value(at, in[key], elem)
		m.SetMapIndex(reflect.ValueOf(key), elem)
	}
	out.Set(m)
}

func (d decoder) wrongType(path string, v any, want string) {
	d.add(path, "%s, but it must be %s", describe(path, v), want)
}

// describe says what a value of the file is. Where it may hold a secret, it is not repeated.
func describe(path string, v any) string {
	is, text := "", fmt.Sprint(v)
	switch v := v.(type) {
	case string:
		is, text = "is text", strconv.Quote(v)
	case int, float64, uint64, int64:
		is = "is a number"
	case bool:
		is = "is true or false"
	case time.Time:
		is, text = "is a date", v.Format(time.DateOnly)
	case []any:
		return "is a list"
	case map[string]any:
		return "is a map"
	default:
		return fmt.Sprintf("is of type %T", v)
	}
	if isSecret(path) || hasSecrets(path) {
		return is
	}
	return text + " " + is
}

// hasSecrets says whether secrets belong below a path. A value in their place may be one of them, such as a token.
func hasSecrets(path string) bool {
	path = withoutIndexes(path)
	return slices.ContainsFunc(knownPaths(), func(known string) bool { return isUnder(known, path) && isSecret(known) })
}

func isSecret(path string) bool {
	return isTargetSecretPath(path) || path == "outbound.proxy" || strings.Contains(path, "secret") || strings.Contains(path, ".keys") || strings.Contains(path, ".headers") ||
		strings.HasPrefix(path, "admin.tokens") || strings.HasPrefix(path, "admin.access[") || strings.Contains(path, ".outboxes")
}

// parseText turns the text of a flag or variable into what the file would hold for the setting at a path.
func parseText(path string, t reflect.Type, text string) (any, error) {
	switch kindName(t) {
	case "number":
		return parseNumber(path, text)
	case "true|false":
		return parseSwitch(text)
	case "share":
		return parseShare(text)
	case "list":
		if list := bracketed(text); list != nil {
			return list, nil
		}
		return separated(text), nil
	case "duration":
		return strings.TrimSpace(text), nil
	default:
		return text, nil
	}
}
