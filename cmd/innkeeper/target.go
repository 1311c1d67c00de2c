package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/node/config"
)

// clientFlags are what commands take that act as a client of an app.
type clientFlags struct {
	trustFlags
	URL     string `name:"url" default:"127.0.0.1:8080" placeholder:"HOST:PORT" group:"which" help:"Client address of any node; also as $INNKEEPER_URL. Default: ${default}."`
	Key     string `placeholder:"KEY" group:"which" help:"API key (appId.keyId:secret) or token. Other local users can see flags, so prefer $INNKEEPER_KEY, a file or a context. Default: the key of innkeeper dev, for a local node."`
	KeyFile string `name:"key-file" placeholder:"FILE" group:"which" help:"File that contains the key; also as $INNKEEPER_KEY_FILE."`
}

// key is the given one, or the one of a development cluster on this machine.
func (c clientFlags) key() (string, error) {
	key := c.Key
	switch {
	case key != "" && c.KeyFile != "":
		return "", &exitError{exitUsage, errors.New("--key and --key-file are both given; choose one")}
	case c.KeyFile != "":
		b, err := os.ReadFile(c.KeyFile)
		if err != nil {
			return "", err
		}
		key = secretIn(b)
	case key == "":
		if u, err := baseURL("url", c.URL); err == nil && onThisMachine(u) {
			return devKey, nil
		}
	}
	if !isKey(key) && !isToken(key) {
		return "", &exitError{exitUsage, errors.New("a key is needed, as --key appId.keyId:secret, in --key-file, in $INNKEEPER_KEY or in a context")}
	}
	return key, nil
}

// orMissing is the error of a command line without a key where no key was given and the node refuses that of innkeeper dev. Scripts
// tell it by its exit code from a key that is wrong.
func (c clientFlags) orMissing(err error) error {
	if said, ok := errors.AsType[*refusal](err); ok && said.status == http.StatusUnauthorized && c.Key == "" && c.KeyFile == "" {
		return &exitError{exitUsage, explainKey(said.status, err, devKey)}
	}
	return err
}

// again is what another command needs to reach the same cluster, whatever is selected where it is typed. It shows no key.
func (c clientFlags) again(w world) string {
	name, from, _ := w.selectedContext()
	if c.Context != "" {
		name = c.Context
		from, _ = w.context(name)
	} else if c.URL != from.URL {
		name, from = "", namedCluster{}
	}
	flags := ""
	if name != "" {
		flags += " --context " + name
	}
	if c.URL != from.URL {
		flags += " --url " + c.URL
	}
	if c.KeyFile != "" {
		flags += " --key-file " + c.KeyFile
	} else if c.Key != from.Key {
		flags += " --key KEY"
	}
	if c.CAFile != from.CAFile {
		flags += " --ca-file " + c.CAFile
	}
	return flags
}

func isKey(text string) bool {
	name, secret, ok := strings.Cut(text, ":")
	return ok && name != "" && secret != ""
}

// isToken tells whether a text can be a token of a client: those have the form of a JWT, or begin with the id of the app.
func isToken(text string) bool {
	return len(text) > 20 && strings.Contains(text, ".") && !strings.ContainsAny(text, ": \t\n")
}

// authorize adds a key or a token to a request.
func authorize(r *http.Request, key string) {
	if name, secret, ok := strings.Cut(key, ":"); ok {
		r.SetBasicAuth(name, secret)
	} else {
		r.Header.Set("Authorization", "Bearer "+key)
	}
}

// open is the node, and the key to use there.
func (c clientFlags) open(w world) (remote, string, error) {
	base, err := c.trustFlags.open(w, "url", c.URL)
	if err != nil {
		return remote{}, "", err
	}
	key, err := c.key()
	return base, key, err
}

// flagEnv names the variable of each flag that says which cluster is meant and how to speak with it.
var flagEnv = map[string]string{
	"url": config.URLEnv, "key": config.KeyEnv, "key-file": config.KeyEnv + config.FileSuffix, "admin": config.AdminEnv, "token": config.TokenEnv,
	"json": config.JSONEnv, "ca-file": config.CAEnv, "client-cert": config.ClientCertEnv, "client-key": config.ClientKeyEnv,
}

// resolver supplies the flags of flagEnv that a command line leaves out. In this order: the context named by --context, the
// variable, the selected context. The last one counts only where neither a flag nor a variable names an address: its
// key and token belong to its cluster, and are sent to no other.
type resolver struct{ world world }

// Validate implements kong.Resolver.
func (resolver) Validate(*kong.Application) error { return nil }

// Resolve implements kong.Resolver.
func (r resolver) Resolve(c *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	env, known := flagEnv[flag.Name]
	if !known || !takesContext(c) {
		return nil, nil
	}
	given := map[string]string{}
	for _, p := range c.Path {
		if p.Flag != nil && !p.Resolved {
			given[p.Flag.Name], _ = c.FlagValue(p.Flag).(string)
		}
	}
	if flag.Name == "key-file" && given["key"] != "" || flag.Name == "key" && given["key-file"] != "" {
		return nil, nil
	}
	if name := given["context"]; name != "" {
		chosen, err := r.world.context(name)
		if err != nil {
			return nil, err
		}
		if v := chosen.flag(flag.Name); v != "" {
			return v, nil
		}
		if flag.Name == "key-file" && chosen.Key != "" {
			return nil, nil
		}
		if needsAddress(c, flag, given) {
			return nil, noAddress(name, flag)
		}
	}
	if strings.HasPrefix(c.Command(), "health") {
		return nil, nil // it is about the node of this machine
	}
	if v := r.world.variable(env); v != "" {
		return v, nil
	}
	if token := r.world.variable(assignmentTokenEnv); flag.Name == "key" && isToken(token) && r.world.variable(env+config.FileSuffix) == "" &&
		r.world.variable(fencingTokenEnv) != "" {
		return token, nil // the command runs below innkeeper work
	}
	addressed := slices.ContainsFunc([]string{"url", "admin", "context"}, func(name string) bool {
		return given[name] != "" || r.world.variable(flagEnv[name]) != ""
	})
	if addressed || r.world.variable(env+config.FileSuffix) != "" {
		return nil, nil
	}
	name, selected, err := r.world.selectedContext()
	if err != nil {
		return nil, err
	}
	if v := selected.flag(flag.Name); v != "" {
		return v, nil
	}
	if name != "" && needsAddress(c, flag, given) {
		return nil, noAddress(name, flag)
	}
	return nil, nil
}

// needsAddress reports whether flag is the address that the command connects to. A command with appFlags uses one of its two.
func needsAddress(c *kong.Context, flag *kong.Flag, given map[string]string) bool {
	if flag.Name != "url" && flag.Name != "admin" {
		return false
	}
	if hasFlag(c, "url") && hasFlag(c, "admin") && hasFlag(c, "app") {
		return (flag.Name == "admin") == (given["app"] != "" || sortsByRate(given["sort"]))
	}
	return true
}

// noAddress refuses a context that lacks the address of a command: another address is that of another cluster.
func noAddress(context string, flag *kong.Flag) error {
	return &exitError{exitUsage, fmt.Errorf("context %s has no %s; add it with: innkeeper context add %s --%s HOST:PORT",
		context, map[string]string{"url": "client address", "admin": "admin address"}[flag.Name], context, flag.Name)}
}

// takesContext tells whether the command speaks with a cluster.
func takesContext(c *kong.Context) bool { return hasFlag(c, "context") }

func hasFlag(c *kong.Context, name string) bool {
	return c.Selected() != nil && slices.ContainsFunc(c.Selected().Flags, func(f *kong.Flag) bool { return f.Name == name })
}
