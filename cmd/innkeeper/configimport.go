package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/centrifugo/configfile"
	"innkeeper/transport/centrifugo/settings"
)

type configImportCmd struct {
	Centrifugo importCentrifugoCmd `cmd:"" help:"Print the Innkeeper configuration that is equivalent to a Centrifugo configuration."`
	Soketi     importSoketiCmd     `cmd:"" help:"Print the Innkeeper configuration for the apps in a soketi configuration."`
	Laravel    importLaravelCmd    `cmd:"" help:"Print the Innkeeper configuration for the Pusher or Reverb settings in a Laravel .env file."`
}

// centrifugoApp is the ID of the app that a Centrifugo configuration defines.
const centrifugoApp = settings.ImportedApp

// onlyVariables stands for the file of a Centrifugo configuration that consists of variables.
const onlyVariables = "env"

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
func (c importCentrifugoCmd) Run(w world) error {
	if problem := config.CheckID(c.App); problem != "" {
		return &exitError{exitUsage, fmt.Errorf("--app: %q is not an app ID; %s", c.App, problem)}
	}
	// The routing keys are ordinary settings, so they can be passed as variables and are validated with the rest.
	w.environ = append(w.environ[:len(w.environ):len(w.environ)], "CENTRIFUGO_HOSTS="+strings.Join(c.Host, " "), "CENTRIFUGO_PATH_PREFIX="+c.PathPrefix)
	imported, err := importCentrifugo(w, c.File, c.App)
	if err != nil {
		return err
	}
	var notes []string
	if len(imported.Storage) > 0 {
		notes = append(notes, strings.Join(imported.Storage, ", ")+": ignored, because Innkeeper needs no Redis or other external store")
	}
	for _, warning := range joinWarning(imported, config.Config{}) {
		notes = append(notes, warning.Key+": "+warning.Text)
	}
	for _, warning := range imported.Warnings {
		notes = append(notes, warning.String())
	}
	return printImported(w, imported.Config, notes)
}

// centrifugoFlag adds the app of a Centrifugo configuration to the commands that load a configuration.
type centrifugoFlag struct {
	CentrifugoConfig string `placeholder:"FILE" help:"Centrifugo configuration file, which defines an app and the client listener, or env for only the CENTRIFUGO_ variables; also as $INNKEEPER_CENTRIFUGO_CONFIG. All other sources override it."`
}

// imported returns the converted Centrifugo configuration, which is empty if there is none, and its warnings.
func (f centrifugoFlag) imported(w world) (imported configfile.Result, warnings []config.Problem, err error) {
	if path := cmp.Or(f.CentrifugoConfig, w.variable(config.CentrifugoFileEnv)); path != "" {
		imported, err = importCentrifugo(w, path, centrifugoApp)
	}
	for _, p := range imported.Warnings {
		warnings = append(warnings, config.Problem{Key: p.Key, Text: p.Text})
	}
	return imported, warnings, err
}

// joinWarning warns if Centrifugo servers shared a store, but the nodes that replace them would not find each other.
func joinWarning(imported configfile.Result, cfg config.Config) []config.Problem {
	if imported.SharedStore == "" || len(cfg.Node.Join) > 0 {
		return nil
	}
	return []config.Problem{{Key: "node.join", Text: fmt.Sprintf("is not set, so EACH REPLICA FORMS ITS OWN CLUSTER, and publications do not reach "+
		"the subscribers of other replicas. Innkeeper does not use %s to connect them. If you run several replicas, set INNKEEPER_NODE_JOIN to their "+
		"gossip addresses, and follow \"Form a cluster\" in docs/migrate/centrifugo.md", imported.SharedStore)}}
}

func readCentrifugoFile(w world, path string) ([]byte, error) {
	if info, err := os.Stat(path); path == onlyVariables && (err != nil || info.IsDir()) {
		return []byte("{}"), nil
	}
	full, err := config.ExpandHome(path)
	if err != nil {
		return nil, err
	}
	text, err := readFileOrStdin(w, full)
	if errors.Is(err, fs.ErrNotExist) && configfile.HasVariables(w.environ) {
		err = fmt.Errorf("%w; to use only the CENTRIFUGO_ variables, give %s in place of the file name", err, onlyVariables)
	}
	return text, err
}

func importCentrifugo(w world, path, app string) (configfile.Result, error) {
	text, err := readCentrifugoFile(w, path)
	if err != nil {
		return configfile.Result{}, fmt.Errorf("cannot read the Centrifugo configuration: %w", err)
	}
	dotEnv, err := os.ReadFile(".env") // as Centrifugo does
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.EISDIR) {
		return configfile.Result{}, fmt.Errorf("cannot read the CENTRIFUGO_ variables: %w", err)
	}
	return configfile.Import(configfile.Source{Name: path, Text: text, Environ: w.environ, DotEnv: dotEnv}, app)
}

// printImported writes a configuration to standard output, and notes about the conversion to standard error.
func printImported(w world, doc map[string]any, notes []string) error {
	for _, note := range notes {
		fmt.Fprintf(w.stderr, "note: %s\n", printable(note))
	}
	return writeYAML(w.stdout, escapeReferences(doc))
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
