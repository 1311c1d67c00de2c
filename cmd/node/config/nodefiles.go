package config

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// A command that applies a configuration may lack the files that it refers to. It then sends placeholders, which a node replaces.

var nodeFile = regexp.MustCompile(`<node-file-([0-9a-f]*)>`)

func nodeFilePlaceholder(path string) string {
	return "<node-file-" + hex.EncodeToString([]byte(path)) + ">"
}

// nodeFilesIn lists the paths of the placeholders in a document.
func nodeFilesIn(doc any) (paths []string) {
	for _, m := range nodeFile.FindAllStringSubmatch(fmt.Sprint(doc), -1) {
		path, _ := hex.DecodeString(m[1]) // a malformed placeholder names no allowed file
		paths = append(paths, string(path))
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// fillWith parses a configuration file, and replaces its references as fill specifies.
func fillWith(path string, fill *filling) (map[string]any, error) {
	if full, err := ExpandHome(path); err != nil {
		return nil, err
	} else if info, err := os.Stat(full); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return nil, errors.New("not a regular file")
	}
	text, err := readConfig(path)
	if err != nil {
		return nil, err
	}
	return fill.Unmarshal(text)
}

// AppFiles lists the files that the apps of a configuration file refer to. It is empty if that file cannot be read.
func AppFiles(path string, environ []string) []string {
	doc, _ := fillWith(path, &filling{environ: environ, read: func(file string) (string, error) { return nodeFilePlaceholder(file), nil }})
	return nodeFilesIn(doc["apps"])
}

// PartialApps are the apps of a configuration that refers to files which cannot be read on this machine.
type PartialApps struct {
	Apps      []App    // only their types are checked
	NodeFiles []string // the files for which Apps has placeholders
}

// LoadPartialApps returns nil if the configuration can be loaded in full on this machine, or fails for another reason than its files.
// A secret that is yet to be generated counts as missing only together with another file.
func LoadPartialApps(base map[string]any, path string, environ []string) (*PartialApps, error) {
	var missing []string
	doc, err := fillWith(path, &filling{environ: environ, read: func(file string) (string, error) {
		if text, err := ReadSecret(file); err == nil {
			return text, nil
		}
		missing = append(missing, file)
		return nodeFilePlaceholder(file), nil
	}})
	if err != nil || !slices.ContainsFunc(missing, notGenerated(path, environ)) {
		return nil, nil
	}
	_ = underlay(base, doc) // never fails
	ps := &problems{from: map[string]string{}, meant: map[string]bool{}}
	if apps := withAppVariables(doc["apps"], readAppVariables(environ, referencedVariables(path, environ), ps), ps); apps != nil {
		doc["apps"] = apps
	}
	cfg := Default()
	for key := range doc {
		if key != "apps" && slices.ContainsFunc(Settings(), func(s Setting) bool { return strings.HasPrefix(s.Path, key+".") }) {
			delete(doc, key) // the settings of a node are not applied
		}
	}
	decoder{ps}.section("", doc, reflect.ValueOf(&cfg).Elem())
	if fillLists(&cfg); len(ps.list) > 0 {
		return nil, &Error{File: path, Problems: ps.list}
	}
	return &PartialApps{Apps: cfg.Apps, NodeFiles: nodeFilesIn(doc["apps"])}, nil
}

// referencedVariables returns the names of the variables that a configuration file refers to.
func referencedVariables(path string, environ []string) []string {
	text, _ := readConfig(path) // the caller has just read it
	fill := &filling{environ: environ, missing: invent}
	_, _ = fill.Unmarshal(text)
	return fill.referenced
}

// notGenerated returns a function that reports whether a missing file is one that loading the configuration would not create.
func notGenerated(path string, environ []string) func(file string) bool {
	var generated []string
	text, _ := readConfig(path) // the caller has just read it
	fill := &filling{environ: environ, missing: func(file string) (string, error) {
		generated = append(generated, file)
		return "", nil
	}}
	_, _ = fill.Unmarshal(text)
	return func(file string) bool { return !slices.Contains(generated, file) }
}

// ResolveNodeFiles replaces the placeholders in a JSON document with the contents of the files, which must be among allowed.
func ResolveNodeFiles(doc any, allowed []string) (_ any, err error) {
	switch v := doc.(type) {
	case map[string]any:
		resolved := make(map[string]any, len(v))
		for key, item := range v {
			name, err := ResolveNodeFiles(key, allowed)
			if err != nil {
				return nil, err
			}
			if resolved[name.(string)], err = ResolveNodeFiles(item, allowed); err != nil {
				return nil, err
			}
		}
		return resolved, nil
	case []any:
		for i := 0; i < len(v) && err == nil; i++ {
			v[i], err = ResolveNodeFiles(v[i], allowed)
		}
	case string:
		doc = nodeFile.ReplaceAllStringFunc(v, func(placeholder string) (text string) {
			switch path := nodeFilesIn(placeholder)[0]; {
			case err != nil:
			case !slices.Contains(allowed, path):
				err = fmt.Errorf("the file %.200q is missing where the command runs, and the apps in this node's configuration file do not refer to it; "+
					"create it where the command runs, or change the node's file and reload it", path)
			default:
				text, err = ReadSecret(path)
			}
			return text
		})
	}
	return doc, err
}
