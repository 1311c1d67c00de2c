package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// lineError is an error at a line of a file, with a remedy.
type lineError struct {
	line int
	text string
}

func (e *lineError) Error() string { return fmt.Sprintf("line %d %s", e.line, e.text) }

// parseDocument parses YAML in UTF-8. It refuses settings in a further document, which would otherwise be ignored.
func parseDocument(text []byte) (settings map[string]any, err error) {
	if err := requireUTF8(text); err != nil {
		return nil, err
	}
	documents := yaml.NewDecoder(bytes.NewReader(text))
	err = documents.Decode(&settings)
	for err == nil {
		var next yaml.Node
		err = documents.Decode(&next)
		if err == nil && next.Content[0].Tag != "!!null" {
			return nil, &lineError{next.Line, "begins a second YAML document, which would be ignored; remove the --- or ... line between the settings"}
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	return settings, nil
}

// requireUTF8 exists because the parser's errors about encodings have no line.
func requireUTF8(text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return &lineError{number, "is not UTF-8 text; save the file as UTF-8"}
		}
	}
	return nil
}
