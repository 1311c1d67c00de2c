package main

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/centrifugo/configfile"
)

type serveCmd struct {
	Config string `short:"c" placeholder:"FILE" help:"Configuration file; also as $INNKEEPER_CONFIG."`
	centrifugoFlag
	Settings kong.Plugins `embed:""`

	strayVariables bool // decided at the start, so that a reload does not change it
}

func (serveCmd) Help() string {
	return `Runs a node until SIGINT or SIGTERM. The node then hands over its partitions, disconnects its clients and exits (see node.drain_timeout and node.drain_spread). A second signal stops it immediately, without losing acknowledged data. SIGHUP reloads the configuration and logs what changed and what requires a restart.

Flags override environment variables, which override the file. Apps can be set only in the file. docs/innkeeper.yaml describes every setting. Centrifugo's flags, such as --client.insecure, are accepted too, and act like its variables.

Examples:
  innkeeper serve --config n1.yaml
  innkeeper serve --centrifugo-config config.json
  innkeeper serve --config n1.yaml --node.listen 0.0.0.0:8080 --log.format json
  INNKEEPER_NODE_JOIN=10.0.0.1:7910,10.0.0.2:7910 innkeeper serve --config n3.yaml`
}

// Run runs one node until a signal or a failure.
func (c serveCmd) Run(w world) error {
	c.strayVariables = c.hasStrayVariables(w)
	cfg, warnings, storage, err := c.load(w)
	unused := c.unusedFile(w)
	if err != nil && unused != "" {
		return fmt.Errorf("%w\n%s in this directory is ignored; to use it, run: innkeeper serve --config %[2]s", err, unused)
	} else if err != nil {
		return err
	}
	lost := w.serveOutput(cfg.Log)
	level := new(slog.LevelVar)
	level.Set(levelOf(cfg.Log))
	log := slog.New(newHandler(cfg.Log, w.stderr, level))
	if unused != "" {
		log.Warn("ignoring the configuration file in this directory; to use it, run: innkeeper serve --config "+unused, "file", unused)
	}
	warnOfSecrets(log, c.Settings)
	warnOf(log, warnings)
	if len(storage) > 0 {
		log.Info("ignoring Centrifugo's engine and storage settings; Innkeeper needs no Redis", "settings", listed(storage))
	}
	guard, stopGuard, err := guardResources(log)
	if err != nil {
		return err
	}
	defer stopGuard()
	cpu, stopWatch := watchCPU(log)
	defer stopWatch()
	n, err := newNode(node.Options{Config: cfg, Logger: log, LostLogLines: lost, Resources: guard, CPU: cpu, Release: release,
		AppFiles: func() []string { return config.AppFiles(cmp.Or(c.Config, w.variable(config.FileEnv)), w.environ) },
	})
	if err != nil {
		return explain(err, cfg)
	}
	log.Info("starting", "data_dir", cfg.Node.DataDir, "clients", n.ClientAddr(), "admin", n.AdminAddr(),
		"cluster", cfg.Node.ClusterListen, "gossip", cfg.Node.GossipListen)
	systemd := newNotifier(w, log)
	err = supervise(w, []runner{n}, stopLimit(cfg.Node), events{
		changed: func(_ int, state error) {
			systemd.state(state)
			if state == nil {
				log.Info("ready", "clients", clientURL(cfg, n))
				return
			}
			log.Info("not ready yet", "reason", state) // every start begins so, and so does taking over partitions
		},
		unready: func(_ int, state error) { log.Warn("not ready", "reason", state) },
		stop:    systemd.stopping,
		hangup:  func() { systemd.reload(func() { c.reload(w, n, log, level) }) },
		alive:   systemd.alive,
	})
	return explain(err, cfg)
}

// unusedFile returns the name of a configuration file in the working directory, if no file was specified.
func (c serveCmd) unusedFile(w world) string {
	for _, name := range []string{"innkeeper.yaml", "innkeeper.yml"} {
		if info, err := os.Stat(name); err == nil && !info.IsDir() && cmp.Or(c.Config, w.variable(config.FileEnv)) == "" {
			return name
		}
	}
	return ""
}

// hasOnlyVariables reports whether CENTRIFUGO_ variables are set, and no file of either kind is specified.
func (c serveCmd) hasOnlyVariables(w world) bool {
	return cmp.Or(c.Config, w.variable(config.FileEnv), c.CentrifugoConfig, w.variable(config.CentrifugoFileEnv)) == "" && configfile.HasVariables(w.environ)
}

// hasStrayVariables reports whether such variables would reconfigure a node that has run without them. Backends use the same names.
func (c serveCmd) hasStrayVariables(w world) bool {
	if !c.hasOnlyVariables(w) {
		return false
	}
	cfg, _, _, err := config.StartOver(nil, "", w.environ, given(c.Settings))
	return err == nil && node.HasOtherApps(cfg.Node.DataDir, centrifugoApp)
}

// load reads all sources. storage names the settings of a Centrifugo configuration that configure an external store.
func (c serveCmd) load(w world) (cfg config.Config, warnings []config.Problem, storage []string, err error) {
	path := cmp.Or(c.Config, w.variable(config.FileEnv))
	if c.hasOnlyVariables(w) && !c.strayVariables {
		c.CentrifugoConfig = onlyVariables
	}
	imported, ignored, err := c.imported(w)
	if err != nil {
		return cfg, nil, nil, err
	}
	cfg, made, warnings, err := config.StartOver(imported.Config, path, w.environ, given(c.Settings))
	if err == nil {
		announce(w.stdout, made, cfg)
	}
	if c.strayVariables {
		warnings = append(warnings, config.Problem{Key: "CENTRIFUGO_*", Text: "these variables are ignored, because the cluster already has other apps; " +
			"to replace the apps of its configuration with the app that they define, add --centrifugo-config " + onlyVariables})
	}
	return cfg, slices.Concat(warnings, ignored, joinWarning(imported, cfg)), imported.Storage, err
}

// warnOf logs what a configuration has that is accepted and probably a mistake.
func warnOf(log *slog.Logger, warnings []config.Problem) {
	for _, one := range warnings {
		log.Warn("check this setting", "setting", one.Key, "reason", one.Text)
	}
}

// announce shows keys whose secrets were generated. This is the only time that they are shown.
func announce(to io.Writer, made []config.Generated, cfg config.Config) {
	for _, g := range made {
		fmt.Fprintf(to, "Generated a secret and saved it in %s\n", g.Path)
		for _, app := range cfg.Apps {
			for _, key := range app.Keys {
				if strings.HasSuffix(key.Key, ":"+g.Secret) {
					fmt.Fprintf(to, "\n  key      %s\n\n", key.Key)
				}
			}
		}
	}
}

// reload reads the configuration again and has the node take over what it can.
func (c serveCmd) reload(w world, n runner, log *slog.Logger, level *slog.LevelVar) {
	cfg, warnings, _, err := c.load(w)
	var changed, restart []string
	if err == nil {
		changed, restart, err = n.Reload(cfg)
	}
	if err != nil {
		log.Error("the configuration was not reloaded; keeping the previous one", "err", err)
		return
	}
	// What was asked for is reported whatever the levels before and after are.
	next := levelOf(cfg.Log)
	level.Set(min(level.Level(), next, slog.LevelInfo))
	warnOf(log, warnings)
	log.Info("configuration reloaded", "changed", listed(changed))
	if len(restart) > 0 {
		log.Warn("some configuration changes need a restart and were not applied", "settings", listed(restart))
	}
	level.Set(next)
}

// listed names settings in a log line.
func listed(paths []string) string { return cmp.Or(strings.Join(paths, ", "), "nothing") }

// clientURL is where clients of a node connect.
func clientURL(cfg config.Config, n runner) string {
	if cfg.Node.TLS.Enabled() {
		return "https://" + n.ClientAddr()
	}
	return "http://" + n.ClientAddr()
}
