package config

import (
	"maps"
	"slices"
)

// StartOver is Start with a further source below the file: base has the structure of a file, typically imported from another product.
//
// An app of the file that has the ID of an app of base extends it: its settings take precedence, and its rules are added to the imported
// ones unless they have the same ID.
func StartOver(base map[string]any, path string, environ []string, flags map[string]string) (cfg Config, made []Generated, warnings []Problem, err error) {
	text, err := readConfig(path)
	if err != nil {
		return Config{}, nil, nil, err
	}
	var g generator
	cfg, warnings, err = parseWith(g.create, base, path, text, environ, flags)
	if g.err != nil {
		return Config{}, nil, nil, g.err
	}
	if len(g.made) > 0 { // an earlier ${file:PATH} may have missed one of them
		cfg, warnings, err = parse(base, path, text, environ, flags)
	}
	return cfg, g.made, warnings, err
}

// LoadOver is StartOver without flags, and generates no secrets.
func LoadOver(base map[string]any, path string, environ []string) (cfg Config, warnings []Problem, err error) {
	text, err := readConfig(path)
	if err != nil {
		return Config{}, nil, err
	}
	return parse(base, path, text, environ, nil)
}

// underlay adds to a parsed file whatever only base has. It has the signature of koanf's merge functions.
func underlay(base, file map[string]any) error {
	for key, below := range base {
		switch above := file[key].(type) {
		case nil:
			file[key] = below
		case map[string]any:
			if section, ok := below.(map[string]any); ok {
				_ = underlay(section, above)
			}
		case []any:
			if list, ok := below.([]any); ok && (key == "apps" || key == "rules" || key == "outboxes") {
				file[key] = underlayByID(list, above)
			}
		}
	}
	return nil
}

func underlayByID(base, file []any) []any {
	for _, item := range base {
		below, _ := item.(map[string]any)
		i := slices.IndexFunc(file, func(item any) bool {
			above, ok := item.(map[string]any)
			id, _ := below["id"].(string)
			return ok && (above["id"] == id || above["id"] == filled(id))
		})
		if i < 0 {
			file = append(file, maps.Clone(below))
		} else {
			_ = underlay(below, file[i].(map[string]any))
		}
	}
	return file
}
