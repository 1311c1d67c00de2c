package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"innkeeper/actor/std/bom"
)

// reference matches what is replaced in the texts of a file: ${NAME}, ${file:PATH} and ${generated:PATH}, where PATH may hold
// variables, and $${, which stands for ${ itself.
var reference = regexp.MustCompile(`\$\$\{|\$\{(?:(file|generated):((?:\$\{\w+\}|[^}])*)|([A-Za-z_]\w*))\}`)

// foreign matches what shells and other programs replace and this one does not, such as ${NAME:-default} or ${env:NAME}.
var foreign = regexp.MustCompile(`\$\{[A-Za-z_]\w*[^\w}]`)

// hasForeign looks for it beside the references of a text.
func hasForeign(text string) bool {
	return foreign.MatchString(reference.ReplaceAllString(text, " "))
}

// filled is a text with references replaced. As with a flag or variable, the type of its setting says what it means.
type filled string

// unfilled says why the references of a text could not be replaced. It is reported only if no flag or variable overrides it.
type unfilled string

// foreignReference replaces a value that has the syntax of a shell in it or in its key. Taking that as text could make it a guessable secret.
const foreignReference unfilled = "uses unsupported syntax in ${…}, such as ${NAME:-default}; write ${NAME}, or $${ for a literal ${"

// filling replaces the references in the first YAML document of a file. It works on parsed values, so that a secret may hold
// any character and still adds no settings.
type filling struct {
	environ []string
	missing func(path string) (string, error) // the text of a file that ${generated:PATH} names and that does not exist
	read    func(path string) (string, error) // replaces the reading and generating of files; may be nil
	text    []byte
	root    *yaml.Node // the file with its lines, parsed when the first of them is needed

	skipGenerated bool // generated secrets become placeholders

	referenced []string // the names of the variables that the file refers to
}

// Unmarshal implements koanf.Parser.
func (f *filling) Unmarshal(b []byte) (map[string]any, error) {
	b = bom.Strip(b)
	out, err := parseDocument(b)
	if err != nil {
		return nil, err
	}
	f.text = b
	return f.mapping(nil, out), nil
}

// Marshal implements koanf.Parser.
func (*filling) Marshal(map[string]any) ([]byte, error) { return nil, errors.ErrUnsupported }

func (f *filling) value(at []any, v any) any {
	switch v := v.(type) {
	case string:
		if !strings.Contains(v, "${") {
			return v
		}
		text, err := f.fill(v)
		if err != nil {
			return unfilled(fmt.Sprintf("line %d: %v", f.line(at), err))
		}
		if hasForeign(v) {
			return foreignReference
		}
		return filled(text)
	case int, int64, uint64, float64, time.Time:
		// Centrifugo's settings convert numbers to strings, which must not turn the key 0123456 into 42798.
		if len(at) > 2 && at[0] == "apps" && at[2] == "centrifugo" {
			if n := f.node(at); n != nil && n.Value != fmt.Sprint(v) {
				return n.Value
			}
		}
	case map[string]any:
		return f.mapping(at, v)
	case map[any]any: // one key at least is no text
		m := make(map[string]any, len(v))
		for key, value := range v {
			m[fmt.Sprint(key)] = value
		}
		return f.mapping(at, m)
	case []any:
		for i := range v {
			v[i] = f.value(append(at, i), v[i])
		}
	}
	return v
}

// mapping replaces in keys as well: capabilities name channels there.
func (f *filling) mapping(at []any, in map[string]any) map[string]any {
	out := make(map[string]any, len(in))
	for _, key := range slices.Sorted(maps.Keys(in)) {
		at := append(at, key)
		name, err := f.fill(key)
		switch _, twice := out[name]; {
		case err != nil:
			out[key] = unfilled(fmt.Sprintf("line %d: %v", f.line(at), err))
		case twice:
			out[name] = unfilled(fmt.Sprintf("line %d: %q is a duplicate key; remove one", f.line(at), key))
		case hasForeign(key):
			out[name] = foreignReference
		default:
			out[name] = f.value(at, in[key])
		}
	}
	return out
}

// fill replaces the references of one text. Replaced text is not searched again.
func (f *filling) fill(text string) (string, error) {
	var errs []error
	text = reference.ReplaceAllStringFunc(text, func(ref string) string {
		if ref == "$${" {
			return "${"
		}
		m := reference.FindStringSubmatch(ref)
		if name := m[3]; name != "" {
			f.referenced = append(f.referenced, name)
			value, ok := lookup(f.environ, name)
			if !ok {
				errs = append(errs, fmt.Errorf("the variable %s is not set; set it for this process, or write $${%s} for the text ${%s} itself", name, name, name))
			}
			return value
		}
		path, err := f.fill(m[2])
		value := ""
		switch {
		case err != nil:
		case m[1] == "generated" && f.skipGenerated:
			value = nodeFilePlaceholder(path)
		case f.read != nil:
			value, err = f.read(path)
		case m[1] == "generated" && !exists(path):
			value, err = f.missing(path)
		default:
			value, err = ReadSecret(path)
		}
		if err != nil {
			errs = append(errs, err)
		}
		return value
	})
	return text, errors.Join(errs...)
}

// line is where the value at a path begins in the file.
func (f *filling) line(at []any) int {
	if n := f.node(at); n != nil {
		return n.Line
	}
	return 0
}

// node returns the value at a path as it is written in the file, or nil.
func (f *filling) node(at []any) *yaml.Node {
	if f.root == nil {
		f.root = &yaml.Node{}
		_ = yaml.Unmarshal(f.text, f.root) // was parsed before
	}
	return nodeAt(f.root, at)
}

func nodeAt(n *yaml.Node, at []any) *yaml.Node {
	switch {
	case n.Kind == yaml.AliasNode:
		return nodeAt(n.Alias, at)
	case n.Kind == yaml.DocumentNode:
		return nodeAt(n.Content[0], at)
	case len(at) == 0:
		return n
	case n.Kind == yaml.SequenceNode:
		if i, ok := at[0].(int); ok && i < len(n.Content) {
			return nodeAt(n.Content[i], at[1:])
		}
		for _, merged := range n.Content { // <<: [*a, *b]
			if found := nodeAt(merged, at); found != nil {
				return found
			}
		}
	case n.Kind == yaml.MappingNode:
		var merged *yaml.Node
		for i := 0; i+1 < len(n.Content); i += 2 {
			switch key := n.Content[i]; {
			case key.Value == at[0]:
				return nodeAt(n.Content[i+1], at[1:])
			case key.Tag == "!!merge":
				merged = nodeAt(n.Content[i+1], at)
			}
		}
		return merged
	}
	return nil
}

// ReadSecret reads a text from a file, such as a secret that Docker or Kubernetes mounts, without the line breaks at its end.
func ReadSecret(path string) (string, error) {
	b, err := readFile(path)
	return strings.TrimRight(string(b), "\r\n"), err
}

// readFile reads a text file that a setting names, as UTF-8 and without a byte order mark, which programs on Windows write. Its errors
// name the file and a remedy.
func readFile(path string) ([]byte, error) {
	if path == "" {
		return nil, errors.New("the path of the file is empty; write it after the colon, such as ${file:/run/secrets/name}")
	}
	full, err := ExpandHome(path)
	if err != nil {
		return nil, err
	}
	b, err := readBoundedFile(full)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("there is no file %s; check the path, which is relative to where the node is started", path)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%s is not readable by this user; check its owner and mode", path)
	case err != nil:
		return nil, err
	}
	return bom.Strip(b), nil
}

// ExpandHome replaces ~ at the beginning of a path by the user's home directory, as shells do, which see neither files of
// settings nor the variables of a service. It refuses a path that also exists below a directory called ~.
func ExpandHome(path string) (string, error) {
	if path != "~" && !strings.HasPrefix(path, "~/") {
		return path, nil
	}
	if _, err := os.Lstat(path); err == nil {
		return "", fmt.Errorf("%q is ambiguous, because it also exists in the working directory; write ./%[1]s to use that, or the whole path in the home directory", path)
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("%q begins with the home directory, but the variable HOME is not set; set it, or write the whole path", path)
	}
	return filepath.Join(home, path[1:]), nil
}
