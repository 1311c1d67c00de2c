package cli

import (
	"fmt"
	"strings"

	"innkeeper/cmd/innkeeper/internal/configsource"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

type configImportCmd struct {
	Centrifugo importCentrifugoCmd `cmd:"" help:"Print the Innkeeper configuration that is equivalent to a Centrifugo configuration."`
	Soketi     importSoketiCmd     `cmd:"" help:"Print the Innkeeper configuration for the apps in a soketi configuration."`
	Laravel    importLaravelCmd    `cmd:"" help:"Print the Innkeeper configuration for the Pusher, Reverb or Ably settings in a Laravel .env file."`
}

type importCentrifugoCmd struct {
	File       string   `arg:"" optional:"" default:"env" help:"Centrifugo v6 or v5 configuration in JSON, YAML or TOML, or - for standard input. Default: only the CENTRIFUGO_ variables."`
	App        string   `default:"centrifugo" placeholder:"ID" help:"App ID. Default: ${default}."`
	Host       []string `placeholder:"NAME" help:"Serve the app only for requests to this host name. The flag can be repeated."`
	PathPrefix string   `placeholder:"PATH" help:"Serve the app below this path, such as /shop."`
}

func (importCentrifugoCmd) Help() string {
	return `CENTRIFUGO_ environment variables override the file, as they do in Centrifugo. The output contains the secrets. Notes about ignored options go to standard error.

To serve several Centrifugo installations from one cluster, import each with its own --app and either --host or --path-prefix, and combine the apps in one file.

Examples:
  (umask 077; innkeeper config import centrifugo config.json > innkeeper.yaml)
  innkeeper config import centrifugo shop.toml --app shop --host realtime.shop.example`
}

// Run prints the converted configuration.
func (c importCentrifugoCmd) Run(env terminal.Env) error {
	if problem := config.CheckID(c.App); problem != "" {
		return terminal.UsageError(fmt.Errorf("--app: %q is not an app ID; %s", c.App, problem))
	}
	// The routing keys are ordinary settings, so they can be passed as variables and are validated with the rest.
	env.Environ = append(env.Environ[:len(env.Environ):len(env.Environ)], "CENTRIFUGO_HOSTS="+strings.Join(c.Host, " "), "CENTRIFUGO_PATH_PREFIX="+c.PathPrefix)
	imported, err := configsource.ImportCentrifugo(env, c.File, c.App)
	if err != nil {
		return err
	}
	var notes []string
	if len(imported.Storage) > 0 {
		notes = append(notes, strings.Join(imported.Storage, ", ")+": ignored, because Innkeeper needs no Redis or other external store")
	}
	for _, warning := range configsource.JoinWarning(imported, config.Config{}) {
		notes = append(notes, warning.Key+": "+warning.Text)
	}
	for _, warning := range imported.Warnings {
		notes = append(notes, warning.String())
	}
	return printImported(env, imported.Config, notes)
}

// printImported writes a configuration to standard output, and notes about the conversion to standard error.
func printImported(env terminal.Env, doc map[string]any, notes []string) error {
	for _, note := range notes {
		fmt.Fprintf(env.Stderr, "note: %s\n", terminal.Printable(note))
	}
	return writeYAML(env.Stdout, escapeReferences(doc))
}

// escapeReferences keeps text such as ${NAME} from being replaced when the configuration is loaded.
func escapeReferences(v any) any {
	switch v := v.(type) {
	case map[string]any:
		out := make(map[string]any, len(v))
		for key, item := range v {
			out[escapeReferences(key).(string)] = escapeReferences(item)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = escapeReferences(item)
		}
		return out
	case string:
		return strings.ReplaceAll(v, "${", "$${")
	}
	return v
}
