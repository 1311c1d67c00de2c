package importer

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

var composeStart = regexp.MustCompile(`(?m)^["']?services["']?\s*:`)

// service is the part of a Compose service that configures a server. Nodes keep scalars as they were written, such as the ID 007.
type service struct {
	Image       string
	Command     yaml.Node
	Entrypoint  yaml.Node
	Environment yaml.Node
	EnvFile     yaml.Node `yaml:"env_file"`
	Ports       []yaml.Node
}

// compose resolves the services of one Compose file.
//
// It reads six fields itself, because compose-go would add over 15,000 lines, a second YAML parser and seven other modules to the server.
type compose struct {
	Source
	services map[string]*service
	outer    map[string]string // the variables that the file can refer to
}

func parseCompose(src Source) (*compose, error) {
	var file struct{ Services map[string]*service }
	if err := yaml.Unmarshal([]byte(src.Text), &file); err != nil {
		return nil, fmt.Errorf("invalid Compose file: %w; look for tabs, non-breaking spaces and Markdown fences", err)
	}
	maps.DeleteFunc(file.Services, func(_ string, s *service) bool { return s == nil })
	c := &compose{Source: src, services: file.Services}
	var err error
	if c.outer, err = c.readEnvFile(".env"); errors.Is(err, fs.ErrNotExist) {
		c.outer = map[string]string{}
	} else if err != nil {
		return nil, err
	}
	for _, entry := range src.Environ {
		name, value, _ := strings.Cut(entry, "=")
		c.outer[name] = value
	}
	return c, nil
}

func (c *compose) readEnvFile(path string) (vars map[string]string, err error) {
	text, err := "", fs.ErrNotExist
	if c.ReadFile != nil {
		text, err = c.ReadFile(path)
	}
	if err == nil {
		vars, err = parseEnv(text)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s, which the Compose file uses: %w", path, err)
	}
	return vars, nil
}

// choose returns the service to import: the first by name that matches the earliest pattern. A pattern is matched against the image, the
// command and the environment.
func (c *compose) choose(r *Result, patterns ...*regexp.Regexp) (name string, ok bool) {
	for _, pattern := range patterns {
		var found []string
		for _, name := range slices.Sorted(maps.Keys(c.services)) {
			s := c.services[name]
			if pattern.MatchString(strings.Join(slices.Concat([]string{"image=" + s.Image, s.command()}, s.environment(), s.envFiles()), "\n")) {
				found = append(found, name)
			}
		}
		if len(found) > 1 {
			r.note("The service %s was imported, and these similar ones were not: %s.", found[0], strings.Join(found[1:], ", "))
		}
		if len(found) > 0 {
			return found[0], true
		}
	}
	return "", false
}

// scalars returns a scalar, or the scalars of a sequence.
func scalars(n *yaml.Node) []string {
	var list []string
	var single string
	if n.Decode(&list) != nil && n.Decode(&single) == nil {
		return []string{single}
	}
	return list
}

func (s *service) command() string {
	return strings.Join(append(scalars(&s.Entrypoint), scalars(&s.Command)...), " ")
}

// environment returns entries of the form NAME=value, or NAME for a variable that is passed through.
func (s *service) environment() (entries []string) {
	var byName map[string]*string
	if s.Environment.Decode(&byName) != nil {
		return scalars(&s.Environment)
	}
	for name, value := range byName {
		if value != nil {
			name += "=" + *value
		}
		entries = append(entries, name)
	}
	return entries
}

// envFiles returns entries of the form env_file=PATH, with a question mark before the = if the file is optional.
func (s *service) envFiles() (entries []string) {
	var nodes []yaml.Node
	if s.EnvFile.Decode(&nodes) != nil {
		nodes = []yaml.Node{s.EnvFile}
	}
	for _, n := range nodes {
		long := struct {
			Path     string
			Required bool
		}{Required: true}
		switch {
		case n.Decode(&long.Path) != nil && n.Decode(&long) != nil:
		case long.Required:
			entries = append(entries, "env_file="+long.Path)
		default:
			entries = append(entries, "env_file?="+long.Path)
		}
	}
	return entries
}

// credential matches the variables that must not silently get a default.
var credential = regexp.MustCompile(`(?i)^(SOKETI_|REVERB_|PUSHER_|DEFAULT_).*(APP_ID|APP_KEY|APP_SECRET)$|^PUSHER_URL$`)

// variables returns the environment of a service.
func (c *compose) variables(r *Result, name string) (map[string]string, error) {
	s, vars := c.services[name], map[string]string{}
	for _, entry := range s.envFiles() {
		key, path, _ := strings.Cut(entry, "=")
		path, _ = c.interpolate(path)
		file, err := c.readEnvFile(path)
		if err != nil && (key == "env_file" || !errors.Is(err, fs.ErrNotExist)) {
			return nil, err
		}
		maps.Copy(vars, file)
	}
	for _, entry := range slices.Sorted(slices.Values(s.environment())) {
		key, text, assigned := strings.Cut(entry, "=")
		if !assigned {
			text = "${" + key + "}"
		}
		value, missing := c.interpolate(text)
		switch {
		case len(value) > maxValueBytes:
			return nil, fmt.Errorf("%s exceeds %d bytes", key, maxValueBytes)
		case missing != "" && credential.MatchString(key):
			return nil, fmt.Errorf("%s refers to %s, which is not set; define it in the environment, or in a .env file beside the Compose file", key, missing)
		case missing != "":
			r.note("%s refers to %s, which is set neither in the environment nor in .env, and was read as empty.", key, missing)
		}
		vars[strings.TrimSpace(key)] = unquote(value)
	}
	if len(s.Ports) > 0 {
		r.note("node.listen is the address inside the container. Keep the ports of the service %s. Outside a container, set node.listen to "+
			"the published address instead.", name)
	}
	return vars, nil
}

// unquote removes the quotes that Compose keeps in a list entry, and that soketi and Laravel remove.
func unquote(s string) string {
	if len(s) >= 2 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0] {
		return s[1 : len(s)-1]
	}
	return s
}

// composeReference matches $$, $NAME and ${NAME}. The last may have an operator, and an operand with one level of further references.
var composeReference = regexp.MustCompile(`\$(?:\$|([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?:(:?)([-+?])((?:[^{}]|\{[^{}]*\})*))?\})`)

// interpolate replaces references as Compose does. missing is a variable that is needed but not set.
func (c *compose) interpolate(text string) (result, missing string) {
	size := 0
	result = composeReference.ReplaceAllStringFunc(text, func(match string) string {
		m := composeReference.FindStringSubmatch(match)
		name, operator, operand := m[1]+m[2], m[4], m[5]
		value, set := c.outer[name]
		set = set && (value != "" || m[3] == "")
		switch {
		case size > maxValueBytes:
			return ""
		case name == "":
			value = "$"
		case operator == "-" && !set, operator == "+" && set:
			var inner string
			if value, inner = c.interpolate(operand); inner != "" {
				missing = inner
			}
		case !set && operator != "+":
			missing = name
		}
		size += len(value)
		return value
	})
	return result, missing
}
