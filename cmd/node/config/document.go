package config

import (
	"strings"

	"github.com/knadh/koanf/parsers/yaml"
)

// oneDocument parses YAML, and refuses what yaml.Parser leaves out in silence: documents behind the first.
type oneDocument struct{ *yaml.YAML }

// Unmarshal implements koanf.Parser.
func (p oneDocument) Unmarshal(b []byte) (map[string]any, error) {
	out, err := p.YAML.Unmarshal(b)
	if err != nil {
		if e := remedy(string(b), strings.TrimPrefix(err.Error(), "yaml: ")); e != nil {
			return nil, e
		}
		return nil, err
	}
	if line := beginOfSecond(string(b)); line > 0 {
		return nil, &lineError{line, "begins a second YAML document, which would be ignored; remove the --- or ... line between the settings"}
	}
	return out, nil
}

// beginOfSecond is the line in which a second document begins that holds anything, 0 if there is none. A line that begins
// with --- or ... divides documents wherever it stands; YAML 1.2 forbids it within texts (9.1.3, c-forbidden).
func beginOfSecond(text string) int {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	begun, ended := false, 0 // ended: the line in which the first one did
	for i, line := range strings.Split(text, "\n") {
		head, rest, _ := strings.Cut(strings.ReplaceAll(line, "\t", " "), " ")
		switch {
		case head == "---" && !begun:
			begun = true
			continue
		case head == "---" || head == "...":
			if begun && ended == 0 {
				ended = i + 1
			}
			line = rest
		}
		line = strings.TrimSpace(line)
		switch {
		case line == "" || strings.HasPrefix(line, "#") || strings.HasPrefix(line, "%") && (!begun || ended > 0):
			// says nothing
		case ended > 0:
			return ended
		default:
			begun = true
		}
	}
	return 0
}
