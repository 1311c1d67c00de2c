package configfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"

	"innkeeper/actor/std/bom"
)

const maxFileSize = 4 << 20

var (
	tomlLine  = regexp.MustCompile(`(?m)^\s*(\[\[?[\w.]+\]\]?\s*$|[\w.]+\s*=)`)
	yamlValue = regexp.MustCompile("`.*`|'.*'")
)

// parseFile decodes JSON, YAML or TOML. Its errors name a line but never quote it, since it may hold a secret.
func parseFile(name string, text []byte) (doc map[string]any, err error) {
	if len(text) > maxFileSize {
		return nil, fmt.Errorf("the file has %d bytes, and the limit is %d", len(text), maxFileSize)
	}
	text = bom.Strip(text)
	switch formatOf(name, text) {
	case "json":
		err = parseJSON(text, &doc)
	case "toml":
		err = toml.Unmarshal(text, &doc)
		if e, ok := errors.AsType[*toml.DecodeError](err); ok {
			line, column := e.Position()
			err = fmt.Errorf("invalid TOML in line %d, column %d", line, column)
		}
	default:
		if err = parseYAML(text, &doc); err != nil {
			err = errors.New(yamlValue.ReplaceAllString(err.Error(), "a value"))
		}
	}
	if err != nil {
		return nil, err
	}
	if doc == nil {
		return nil, errors.New("the file is empty; to use only CENTRIFUGO_ variables, give env in place of the file name")
	}
	return doc, lowerKeys(doc)
}

// formatOf looks at the text only if the name has no known extension, as with standard input or a mounted secret.
func formatOf(name string, text []byte) string {
	switch extension := strings.ToLower(filepath.Ext(name)); {
	case extension == ".json", extension == ".toml", extension == ".yaml", extension == ".yml":
		return extension[1:]
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")):
		return "json"
	case tomlLine.Match(text):
		return "toml"
	}
	return "yaml"
}

func parseYAML(text []byte, doc *map[string]any) error {
	var root yaml.Node
	if err := yaml.Unmarshal(text, &root); err != nil || root.IsZero() {
		return err
	}
	keepLiterals(&root)
	return root.Decode(doc)
}

// keepLiterals turns the numbers and dates below a YAML node into strings if decoding would change how they are written. A key such as
// 0123456 then stays as it is, and numeric settings still convert such a string.
func keepLiterals(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && slices.Contains([]string{"!!int", "!!float", "!!timestamp"}, n.ShortTag()) {
		if number, err := strconv.ParseInt(n.Value, 10, 64); err != nil || strconv.FormatInt(number, 10) != n.Value {
			n.Tag = "!!str"
		}
	}
	for _, child := range n.Content {
		keepLiterals(child)
	}
}

func parseJSON(text []byte, doc *map[string]any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(doc)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("invalid JSON in line %d: %w", 1+bytes.Count(text[:e.Offset], []byte("\n")), e)
	}
	if _, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return errors.New("the file must contain a JSON object")
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("invalid JSON: the file ends before the closing brace")
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err == nil && len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0 {
		return errors.New("invalid JSON: more text follows the closing brace")
	}
	return err
}

// lowerKeys converts keys to lower case, and expands dotted keys into sections, as Centrifugo does. Header names stay as they are.
func lowerKeys(doc map[string]any) error {
	original := maps.Clone(doc)
	clear(doc)
	for _, key := range slices.Sorted(maps.Keys(original)) {
		value, lower := original[key], strings.ToLower(key)
		if get(doc, lower) != nil {
			return fmt.Errorf("the key %q appears twice; remove one", lower)
		}
		put(doc, lower, value)
		if strings.Contains(lower, "static_") {
			continue
		}
		for _, section := range append(objects(value), objects([]any{value})...) {
			if err := lowerKeys(section); err != nil {
				return err
			}
		}
	}
	return nil
}
