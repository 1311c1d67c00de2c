package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"

	"innkeeper/cmd/node/config"
)

// cluster is what a context holds: where a cluster is and how to get in. "" is not set.
type namedCluster struct {
	URL        string `json:"url,omitempty"`
	Key        string `json:"key,omitempty"`
	Admin      string `json:"admin,omitempty"`
	Token      string `json:"token,omitempty"`
	CAFile     string `json:"ca_file,omitempty"`
	ClientCert string `json:"client_cert,omitempty"`
	ClientKey  string `json:"client_key,omitempty"`
}

// flag is the value for a flag, "" for none.
func (n namedCluster) flag(name string) string {
	return map[string]string{
		"url": n.URL, "key": n.Key, "admin": n.Admin, "token": n.Token, "ca-file": n.CAFile, "client-cert": n.ClientCert, "client-key": n.ClientKey,
	}[name]
}

// contextFile is the file with all contexts.
type contextFile struct {
	Selected string                  `json:"selected,omitempty"`
	Contexts map[string]namedCluster `json:"contexts"`
}

// contextPath is where the file is: in the user's configuration directory.
func (w world) contextPath() (string, error) {
	dir := w.variable("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) && runtime.GOOS == "windows" {
		dir = w.variable("APPDATA")
	}
	if !filepath.IsAbs(dir) {
		home := w.variable("HOME")
		if home == "" {
			return "", errors.New("cannot store contexts: neither $XDG_CONFIG_HOME nor $HOME is set")
		}
		dir = filepath.Join(home, ".config")
	}
	return filepath.Join(dir, "innkeeper", "contexts.json"), nil
}

// contexts reads the file. One that does not exist is empty.
func (w world) contexts() (f contextFile, err error) {
	path, err := w.contextPath()
	if err != nil {
		return f, err
	}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &f)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return f, fmt.Errorf("contexts: %s: %w; repair or remove the file", path, err)
	}
	if f.Contexts == nil {
		f.Contexts = map[string]namedCluster{}
	}
	return f, nil
}

// saveContexts replaces the file. Only its user may read it: it holds keys.
func (w world) saveContexts(f contextFile) error {
	path, err := w.contextPath()
	if err != nil {
		return err
	}
	b, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	fresh, err := os.CreateTemp(filepath.Dir(path), "contexts-*") // with mode 0600
	if err != nil {
		return err
	}
	_, err = fresh.Write(append(b, '\n'))
	if err = errors.Join(err, fresh.Close()); err == nil {
		err = os.Rename(fresh.Name(), path)
	}
	if err != nil {
		os.Remove(fresh.Name())
	}
	return err
}

// context is the one of that name.
func (w world) context(name string) (namedCluster, error) {
	f, err := w.contexts()
	if err != nil {
		return namedCluster{}, err
	}
	return f.find(name)
}

func (f contextFile) find(name string) (namedCluster, error) {
	c, ok := f.Contexts[name]
	if !ok {
		known := "there is none yet"
		if len(f.Contexts) > 0 {
			known = "there are " + strings.Join(slices.Sorted(maps.Keys(f.Contexts)), ", ")
		}
		return c, &exitError{exitUsage, fmt.Errorf("no context %q; %s. Add it with: innkeeper context add %s --url HOST:PORT --key KEY", name, known, name)}
	}
	return c, nil
}

// selectedContext is the one that INNKEEPER_CONTEXT or "context use" names, and its name; "" is none. Without a home there is none.
func (w world) selectedContext() (name string, c namedCluster, err error) {
	if name = w.variable(config.ContextEnv); name != "" {
		if c, err = w.context(name); err != nil {
			err = fmt.Errorf("variable %s: %w", config.ContextEnv, err)
		}
		return name, c, err
	}
	if _, err := w.contextPath(); err != nil {
		return "", c, nil
	}
	f, err := w.contexts()
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return "", c, nil // the home of another user, after su and its like
	}
	if err != nil || f.Selected == "" {
		return "", c, err
	}
	c, err = f.find(f.Selected)
	return f.Selected, c, err
}

type contextCmd struct {
	Add    contextAddCmd    `cmd:"" help:"Add or update a context."`
	List   contextListCmd   `cmd:"" help:"List the contexts."`
	Use    contextUseCmd    `cmd:"" help:"Set the default context."`
	Remove contextRemoveCmd `cmd:"" help:"Remove a context."`
}

type contextAddCmd struct {
	Name       string `arg:"" help:"Context name, such as prod."`
	URL        string `name:"url" filled:"" placeholder:"HOST:PORT" help:"URL of any node's client listener."`
	Key        string `filled:"" placeholder:"KEY" xor:"key" help:"API key in the form appId.keyId:secret."`
	KeyFile    string `name:"key-file" filled:"" xor:"key" placeholder:"FILE" help:"Read the key from this file, or from standard input if it is -."`
	Admin      string `filled:"" placeholder:"HOST:PORT" help:"Admin address of any node."`
	Token      string `filled:"" placeholder:"TOKEN" xor:"token" help:"Token for the admin API."`
	TokenFile  string `name:"token-file" filled:"" xor:"token" placeholder:"FILE" help:"Read the token from this file, or from standard input if it is -."`
	CAFile     string `name:"ca-file" filled:"" placeholder:"FILE" help:"PEM file with the CA certificates to trust."`
	ClientCert string `name:"client-cert" filled:"" placeholder:"FILE" help:"PEM client certificate."`
	ClientKey  string `name:"client-key" filled:"" placeholder:"FILE" help:"Private key for --client-cert."`
}

func (contextAddCmd) Help() string {
	return `For an existing context, only the values that you pass are changed. Contexts are stored in ~/.config/innkeeper/contexts.json, or under $XDG_CONFIG_HOME, and are readable only by you.

Examples:
  innkeeper context add prod --url https://realtime.example.com --key-file key.txt
  innkeeper context add prod --admin https://n1.example.com:8180 --token-file -
  innkeeper subscribe chat:hello --context prod`
}

// Run adds a context.
func (c contextAddCmd) Run(w world) error {
	f, err := w.contexts()
	if err != nil {
		return err
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	n, existed := f.Contexts[c.Name]
	for flag, text := range map[string]string{"url": c.URL, "admin": c.Admin} {
		if text != "" {
			if _, err := baseURL(flag, text); err != nil {
				return err
			}
		}
	}
	for _, v := range []struct {
		to          *string
		value, file string
	}{
		{&n.URL, c.URL, ""}, {&n.Key, c.Key, c.KeyFile}, {&n.Admin, c.Admin, ""}, {&n.Token, c.Token, c.TokenFile},
		{&n.CAFile, absolute(c.CAFile), ""}, {&n.ClientCert, absolute(c.ClientCert), ""}, {&n.ClientKey, absolute(c.ClientKey), ""},
	} {
		if v.file != "" {
			b, err := w.input(ctx, v.file)
			if err != nil {
				return err
			}
			if v.value = secretIn(b); v.value == "" {
				return &exitError{exitUsage, fmt.Errorf("%s is empty; it must hold the key or token", v.file)}
			}
		}
		if v.value != "" {
			*v.to = v.value
		}
	}
	if n.Key != "" && !isKey(n.Key) {
		return &exitError{exitUsage, errors.New("the key must look like appId.keyId:secret")}
	}
	if n == (namedCluster{}) {
		return &exitError{exitUsage, errors.New("a context needs an address: give --url, --admin or both")}
	}
	f.Contexts[c.Name] = n
	if err := w.saveContexts(f); err != nil {
		return err
	}
	if existed {
		_, err = fmt.Fprintf(w.stdout, "Updated context %s\n", c.Name)
		return err
	}
	_, err = fmt.Fprintf(w.stdout, "Added context %s. Use it with --context %s, or for all commands: innkeeper context use %s\n", c.Name, c.Name, c.Name)
	return err
}

// absolute keeps a path valid in other directories.
func absolute(path string) string {
	if full, err := filepath.Abs(path); path != "" && err == nil {
		return full
	}
	return path
}

type contextListCmd struct {
	JSON bool `name:"json" help:"Print JSON, without keys and tokens."`
}

// Run lists contexts, without secrets.
func (c contextListCmd) Run(w world) error {
	f, err := w.contexts()
	if err != nil {
		return err
	}
	type shown struct {
		Name     string `json:"name"`
		Selected bool   `json:"selected"`
		URL      string `json:"url"`
		KeyName  string `json:"key_name"`
		Admin    string `json:"admin"`
	}
	list := make([]shown, 0, len(f.Contexts))
	for _, name := range slices.Sorted(maps.Keys(f.Contexts)) {
		n := f.Contexts[name]
		keyName, _, _ := strings.Cut(n.Key, ":")
		list = append(list, shown{name, name == f.Selected, n.URL, keyName, n.Admin})
	}
	if c.JSON {
		return writeJSON(w.stdout, list)
	}
	out := tabwriter.NewWriter(w.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "CONTEXT\tURL\tKEY\tADMIN")
	for _, s := range list {
		mark := ""
		if s.Selected {
			mark = " *"
		}
		fmt.Fprintf(out, "%s%s\t%s\t%s\t%s\n", printable(s.Name), mark, orDash(s.URL), orDash(s.KeyName), orDash(s.Admin))
	}
	return out.Flush()
}

type contextUseCmd struct {
	Name string `arg:"" optional:"" filled:"" help:"Context name. Omit it to make commands use the local node again."`
}

// Run selects a context.
func (c contextUseCmd) Run(w world) error {
	f, err := w.contexts()
	if err != nil {
		return err
	}
	text := "Commands without --context, --url or --admin now use this machine\n"
	if c.Name != "" {
		if _, err := f.find(c.Name); err != nil {
			return err
		}
		text = fmt.Sprintf("commands without --context, --url and --admin mean %s\n", c.Name)
	}
	f.Selected = c.Name
	if err := w.saveContexts(f); err != nil {
		return err
	}
	_, err = fmt.Fprint(w.stdout, text)
	return err
}

type contextRemoveCmd struct {
	Name string `arg:"" help:"Context name."`
}

// Run removes a context.
func (c contextRemoveCmd) Run(w world) error {
	f, err := w.contexts()
	if err != nil {
		return err
	}
	if _, err := f.find(c.Name); err != nil {
		return err
	}
	delete(f.Contexts, c.Name)
	if f.Selected == c.Name {
		f.Selected = ""
	}
	if err := w.saveContexts(f); err != nil {
		return err
	}
	_, err = fmt.Fprintf(w.stdout, "Removed context %s\n", c.Name)
	return err
}
