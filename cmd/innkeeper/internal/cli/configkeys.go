package cli

import (
	"cmp"
	"errors"
	"fmt"

	"innkeeper/cmd/innkeeper/internal/configsource"
	"innkeeper/cmd/innkeeper/internal/serve"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

type configKeysCmd struct {
	File string `arg:"" optional:"" help:"Path of the configuration file. Default: $INNKEEPER_CONFIG, or only the variables."`
}

func (configKeysCmd) Help() string {
	return `Prints one key per line. The command reads the file, its secrets and the environment variables as "serve" would, so run it as the node's user. It does not list the keys of "innkeeper keys create".

Example:
  innkeeper config keys /etc/innkeeper/innkeeper.yaml`
}

// Run prints the API keys of a configuration.
func (c configKeysCmd) Run(env terminal.Env) error {
	file := cmp.Or(c.File, env.Variable(config.FileEnv))
	if file == "" && !hasSettings(env, configsource.CentrifugoFlag{}) {
		return terminal.UsageError(errors.New(`expected "<file>", because no variable configures a node`))
	}
	cfg, _, err := serve.Check(env, file, configsource.CentrifugoFlag{})
	if err != nil {
		return err
	}
	if missing := config.Ungenerated(file, env.Environ); len(missing) > 0 {
		return fmt.Errorf("the secret %s has not been generated yet; start the node first", missing[0])
	}
	printed := false
	for _, app := range cfg.Apps {
		for _, key := range app.Keys {
			fmt.Fprintln(env.Stdout, key.Key)
			printed = true
		}
	}
	if !printed {
		return errors.New("the configuration has no API keys; add one to an app, or run: innkeeper keys create APP")
	}
	return nil
}
