package serve

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/innkeeper/internal/configsource"
	"innkeeper/cmd/innkeeper/internal/localnode"
	"innkeeper/cmd/innkeeper/internal/reloadsocket"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/datadir"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/centrifugo/configfile"
)

// Cmd is innkeeper serve.
type Cmd struct {
	Config string `short:"c" placeholder:"FILE" help:"Configuration file; also as $INNKEEPER_CONFIG."`
	configsource.CentrifugoFlag
	Settings kong.Plugins `embed:""`

	strayVariables bool             // decided at the start, so that a reload does not change it
	notSelected    []config.Problem // likewise; see withReplacedServer
	mountsAtStart  mountTable
	checkOnly      bool // loading generates no secrets
}

// NewCmd returns the command with a flag for each setting.
func NewCmd() Cmd {
	return Cmd{Settings: settingFlags(config.Default(), func(string) bool { return true }, false)}
}

func (Cmd) Help() string {
	return `Runs a node until SIGINT or SIGTERM. The node then hands over its partitions, disconnects its clients and exits (see node.drain_timeout and node.drain_spread). A second signal stops it immediately, like a crash: data on disk is kept, but messages that are only in this node's memory are lost. SIGHUP reloads the configuration and logs what changed and what requires a restart.

Flags override environment variables, which override the file. Apps are set in the file, except for one that the INNKEEPER_APP_ variables can define. docs/innkeeper.yaml describes every setting. Centrifugo's flags, such as --client.insecure, are accepted too, and act like its variables.

Examples:
  innkeeper serve --config n1.yaml
  innkeeper serve --centrifugo-config config.json
  innkeeper serve --config n1.yaml --node.listen 0.0.0.0:8080 --log.format json
  INNKEEPER_NODE_JOIN=10.0.0.1:7910,10.0.0.2:7910 innkeeper serve --config n3.yaml`
}

// Run runs one node until a signal or a failure.
func (c Cmd) Run(env terminal.Env, newNode NodeFactory) error {
	env = c.selectSources(env)
	c.mountsAtStart = readMounts()
	cfg, warnings, imported, err := c.load(env)
	unused := c.unusedFile(env)
	if err != nil && unused != "" {
		return fmt.Errorf("%w\n%s in this directory is ignored; to use it, run: innkeeper serve --config %[2]s", err, unused)
	} else if err != nil {
		return err
	}
	configFile := cmp.Or(c.Config, env.Variable(config.FileEnv))
	marker := localnode.MarkerOf(configFile, cfg.Node.DataDir)
	if err := marker.Check(); err != nil {
		return err
	}
	lost := terminal.DetachOutput(env, cfg.Log)
	level := new(slog.LevelVar)
	level.Set(terminal.LogLevel(cfg.Log))
	log := slog.New(terminal.NewLogHandler(cfg.Log, env.Stderr, level))
	if unused != "" {
		log.Warn("ignoring the configuration file in this directory; to use it, run: innkeeper serve --config "+unused, "file", unused)
	}
	node.LogFindings(log, warnings)
	var findings atomic.Pointer[[]config.Problem]
	findings.Store(&warnings)
	if addr := importedAddress(imported); addr != "" && listenerOn(&cfg.Node, addr) == "" {
		log.Info("node.listen overrides the address of the replaced server; to serve both, add it to node.extra_listen", "address", addr)
	}
	if len(imported.Storage) > 0 {
		log.Info("ignoring Centrifugo's engine and storage settings; Innkeeper needs no Redis", "settings", listed(imported.Storage))
	}
	guard, stopGuard, err := guardResources(log)
	if err != nil {
		return err
	}
	defer stopGuard()
	cpu, stopWatch := watchCPU(log, guard)
	defer stopWatch()
	handBack := borrowDataDir(cfg.Node.DataDir, log)
	defer handBack()
	var n Node
	var reloading sync.Mutex
	reload := func() (changed, restart []string, err error) {
		reloading.Lock()
		defer reloading.Unlock()
		return c.reload(env, n, log, level, &findings)
	}
	n, err = newNode(node.Options{Config: cfg, Reload: reload, Logger: log, LostLogLines: lost, Resources: guard, CPU: cpu,
		RuntimeDir: env.Variable(reloadsocket.DirectoryVariable), RefusePlaceholders: true, LocalCommands: true,
		Overridden: config.Overridden(env.Environ, given(c.Settings)),
		Findings:   func() []config.Problem { return *findings.Load() },
		ReadApps:   func() ([]config.App, error) { return c.readApps(env) },
		AppFiles:   func() []string { return config.AppFiles(configFile, env.Environ) },
	})
	if err != nil {
		return explain(err, cfg)
	}
	if err := marker.Write(); err != nil {
		log.Warn("cannot record that this node has data, so it would start empty if its volume were not mounted; make that directory writable", "err", err)
	}
	withdraw := announce(env, configFile, cfg, n, log)
	defer withdraw()
	log.Info("starting", "data_dir", cfg.Node.DataDir, "clients", n.ClientAddr(), "admin", n.AdminAddr(),
		"cluster", cfg.Node.ClusterListen, "gossip", cfg.Node.GossipListen)
	if directory := env.Variable(reloadsocket.DirectoryVariable); directory != "" {
		if stop, err := reloadsocket.Serve(directory, reload, n.IgnoresFileApps); err != nil {
			log.Warn("cannot create the socket for innkeeper reload --pid, which therefore cannot report errors", "err", err)
		} else {
			defer stop()
		}
	}
	systemd := newNotifier(env, log)
	err = supervise(env, []Node{n}, stopLimit(cfg.Node), events{
		changed: func(_ int, state error) {
			systemd.state(state)
			if state == nil && isCopy(n) {
				withdraw() // a command from cron must not take a drill for the production node
			}
			if state == nil {
				log.Info("ready", "clients", clientURL(cfg, n))
				return
			}
			log.Info("not ready yet", "reason", state) // every start begins so, and so does taking over partitions
		},
		unready: func(_ int, state error) { log.Warn("not ready", "reason", state) },
		stop:    systemd.stopping,
		hangup:  func() { systemd.reload(func() { reload() }) },
		alive:   systemd.alive,
	})
	return explain(err, cfg)
}

// Check returns the configuration and the findings with which serve would start. It changes nothing.
func Check(env terminal.Env, file string, centrifugo configsource.CentrifugoFlag) (config.Config, []config.Problem, error) {
	c := Cmd{Config: file, CentrifugoFlag: centrifugo, checkOnly: true}
	env = c.selectSources(env)
	cfg, findings, _, err := c.load(env)
	return cfg, findings, err
}

// selectSources decides whether the settings of a replaced server apply, and returns the environment for load.
func (c *Cmd) selectSources(env terminal.Env) terminal.Env {
	env, c.notSelected = c.withReplacedServer(env)
	c.strayVariables = c.hasStrayVariables(env)
	return env
}

// unusedFile returns the name of a configuration file in the working directory, if no file was specified.
func (c Cmd) unusedFile(env terminal.Env) string {
	for _, name := range []string{"innkeeper.yaml", "innkeeper.yml"} {
		if info, err := os.Stat(name); err == nil && !info.IsDir() && cmp.Or(c.Config, env.Variable(config.FileEnv)) == "" {
			return name
		}
	}
	return ""
}

// hasOnlyVariables reports whether CENTRIFUGO_ variables are set, and no file of either kind is specified.
func (c Cmd) hasOnlyVariables(env terminal.Env) bool {
	return cmp.Or(c.Config, env.Variable(config.FileEnv), c.CentrifugoConfig, env.Variable(config.CentrifugoFileEnv), env.Variable(config.SoketiEnv)) == "" && configfile.HasVariables(env.Environ)
}

// hasStrayVariables reports whether such variables would reconfigure a node that has run without them. Backends use the same names.
func (c Cmd) hasStrayVariables(env terminal.Env) bool {
	if !c.hasOnlyVariables(env) {
		return false
	}
	cfg, _, _, err := config.StartOver(nil, "", env.Environ, given(c.Settings))
	return err == nil && node.HasOtherApps(cfg.Node.DataDir, configsource.CentrifugoApp)
}

// load reads all sources. imported has the converted settings of a replaced server.
func (c Cmd) load(env terminal.Env) (cfg config.Config, warnings []config.Problem, imported configfile.Result, err error) {
	path := cmp.Or(c.Config, env.Variable(config.FileEnv))
	if c.hasOnlyVariables(env) && !c.strayVariables {
		c.CentrifugoConfig = configsource.OnlyVariables
	}
	imported, ignored, err := c.Imported(env)
	if err != nil {
		return cfg, nil, imported, err
	}
	var made []config.Generated
	if c.checkOnly {
		cfg, warnings, err = config.LoadOver(imported.Config, path, env.Environ)
	} else {
		cfg, made, warnings, err = config.StartOver(imported.Config, path, env.Environ, given(c.Settings))
	}
	if err == nil {
		configsource.PrintGenerated(env.Stdout, made, path)
		warnings = append(warnings, addExpectedPorts(&cfg.Node, env, importedAddress(imported))...)
		warnings = append(warnings, c.otherDataDir(path, cfg)...)
		err = config.RefuseUnsafe(path, warnings)
	}
	if c.strayVariables {
		warnings = append(warnings, config.Problem{Key: "CENTRIFUGO_*", Text: "these variables are ignored, because the cluster already has other apps; " +
			"to replace the apps of its configuration with the app that they define, add --centrifugo-config " + configsource.OnlyVariables})
	} else {
		warnings = append(warnings, ignoredServers(cfg, env)...)
	}
	return cfg, slices.Concat(c.notSelected, warnings, ignored, configsource.JoinWarning(imported, cfg)), imported, err
}

// otherDataDir reports that a relative data directory exists beside the file, while the node uses the one in the working directory.
func (c Cmd) otherDataDir(file string, cfg config.Config) []config.Problem {
	dir := cfg.Node.DataDir
	if file == "" || dir == "" || filepath.IsAbs(dir) || cfg.Node.IsGateway() {
		return nil
	}
	beside := filepath.Join(filepath.Dir(file), dir)
	other, err := os.Stat(beside)
	used, _ := os.Stat(dir) // nil before the first start
	if err != nil || os.SameFile(other, used) {
		return nil
	}
	// The node would found an empty cluster in place of the existing one. config check cannot know the node's working directory.
	startsEmpty := datadir.HasNode(beside) && !datadir.HasNode(dir) && !c.checkOnly
	return []config.Problem{{Kind: config.KindDataDir, Key: "node.data_dir", Fatal: startsEmpty,
		Text: fmt.Sprintf("%q is relative to the working directory, so the node does not use the data in %s; write an absolute path", dir, beside)}}
}

// reload reads the configuration again and has the node take over what it can.
func (c Cmd) reload(env terminal.Env, n Node, log *slog.Logger, level *slog.LevelVar, findings *atomic.Pointer[[]config.Problem]) (changed, restart []string, err error) {
	cfg, warnings, _, err := c.load(env)
	if err == nil {
		changed, restart, err = n.Reload(cfg)
	}
	if err != nil {
		log.Error("the configuration was not reloaded; keeping the previous one", "err", err)
		n.ReloadFailed()
		return nil, nil, fmt.Errorf("the node keeps its previous configuration: %w", err)
	}
	// What was asked for is reported whatever the levels before and after are.
	next := terminal.LogLevel(cfg.Log)
	level.Set(min(level.Level(), next, slog.LevelInfo))
	findings.Store(&warnings)
	node.LogFindings(log, warnings)
	log.Info("configuration reloaded", "changed", listed(changed))
	if len(restart) > 0 {
		log.Warn("some configuration changes need a restart and were not applied", "settings", listed(restart))
	}
	restart = slices.Concat(restart, c.reportStaleInputs(env, cfg, log))
	level.Set(next)
	return changed, restart, nil
}

// listed names settings in a log line.
func listed(paths []string) string { return cmp.Or(strings.Join(paths, ", "), "nothing") }

// clientURL is where clients of a node connect.
func clientURL(cfg config.Config, n Node) string {
	if cfg.Node.TLS.Enabled() {
		return "https://" + n.ClientAddr()
	}
	return "http://" + n.ClientAddr()
}
