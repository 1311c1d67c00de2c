package serve

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/limits/resources"
)

// maxDevNodes keeps client ports and admin ports apart and the log on every node affordable.
const maxDevNodes = 15

// devWebhookSecret is as public as the key of the app. It is fixed, so that a receiver keeps working across restarts.
const devWebhookSecret = "whsec_aW5ua2VlcGVyLWRldi1zZWNyZXQtMDAx"

// DevCmd is innkeeper dev.
type DevCmd struct {
	Config        string       `short:"c" filled:"" placeholder:"FILE" help:"Configuration file; its apps replace demo."`
	JSON          bool         `name:"json" help:"Print only one line of JSON, when ready."`
	Nodes         int          `placeholder:"N" help:"Number of nodes. Default: 1, or the number in the data directory."`
	Listen        string       `default:"127.0.0.1:8080" placeholder:"HOST:PORT" help:"Node i serves clients on PORT + i, and the admin API on PORT + 100 + i. Port 0 picks free ports. Default: ${default}."`
	DataDir       string       `name:"data-dir" placeholder:"DIR" help:"Data directory. Default: a temporary directory that is removed on exit."`
	Webhook       string       `placeholder:"URL" help:"Send all occupied and vacated events here."`
	WebhookFormat string       `name:"webhook-format" default:"" enum:",innkeeper,centrifugo,pusher" placeholder:"FORMAT" help:"Webhook format: innkeeper, centrifugo, or pusher for all Pusher webhooks. Default: centrifugo for gRPC URLs, otherwise innkeeper."`
	TLS           bool         `name:"tls" help:"Use TLS with a self-signed certificate."`
	TLSCert       string       `name:"tls-cert" filled:"" placeholder:"FILE" help:"Use TLS with this PEM certificate."`
	TLSKey        string       `name:"tls-key" filled:"" placeholder:"FILE" help:"Private key for --tls-cert."`
	Snippets      bool         `help:"Also print client code for Ably, Centrifugo, Pusher, Laravel and curl."`
	Settings      kong.Plugins `embed:""`
}

// NewDevCmd returns the command with a hidden flag for each setting that it accepts.
func NewDevCmd() DevCmd { return DevCmd{Settings: settingFlags(DevDefaults(), devSetting, true)} }

func (DevCmd) Help() string {
	return `The nodes use real sockets and data directories, but they share one process and stop together. The app is "demo", and its key demo.root:secret has full access. Because that key is public, do not use this command in production.

The command also accepts the settings that "innkeeper serve --help" lists, except node.* and cluster.id, which it ignores in a file. Three defaults differ: log.level is warn, auth.apps_api is true, and admin.anonymous is admin.

Examples:
  innkeeper dev
  innkeeper dev --nodes 3 --webhook http://127.0.0.1:9000/events
  innkeeper dev --nodes 3 --data-dir ./data --listen 127.0.0.1:9080 --state_events.vacated_delay 1s`
}

// devSetting tells which settings dev takes: those that hold for all nodes alike.
func devSetting(path string) bool {
	return !strings.HasPrefix(path, "node.") && path != "cluster.id"
}

// DevDefaults returns the default configuration of innkeeper dev.
func DevDefaults() config.Config {
	base := config.Default()
	base.Log.Level = "warn" // the screen tells what matters
	base.Auth.AppsAPI = true
	base.Admin.Anonymous = "admin"
	return base
}

// Run runs the cluster until a signal or a failure.
func (c DevCmd) Run(env terminal.Env, newNode NodeFactory) (err error) {
	if c.Nodes < 0 || c.Nodes > maxDevNodes {
		return terminal.UsageError(fmt.Errorf("--nodes: %d is out of range; it must be from 1 to %d", c.Nodes, maxDevNodes))
	}
	general, ownApps, err := c.general(env.Environ)
	if err != nil {
		return err
	}
	dir, remove, err := c.dataDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	exit := env.Exit
	env.Exit = func(code int) { remove(); exit(code) } // whatever of it is still being written

	cert, err := c.certificate(env, dir)
	if err != nil {
		return err
	}
	general.Node.TLS = cert.files
	cluster, err := c.place(dir, general)
	if err != nil {
		return err
	}
	level := new(slog.LevelVar)
	level.Set(terminal.LogLevel(general.Log))
	log := slog.New(terminal.NewLogHandler(general.Log, env.Stderr, level))
	node.LogFindings(log, config.FlagFindings(given(c.Settings)))
	guard, stopGuard, err := guardResources(log)
	if err != nil {
		return err
	}
	defer stopGuard()
	nodes, err := cluster.build(env, newNode, level, guard)
	if err != nil {
		return err
	}
	s := newScreen(env, c, dir, nodes, cert, ownApps)
	err = supervise(env, nodes, stopTimeout, events{
		changed: s.changed,
		// Nodes warn of others that go. Here all go at once, as the user wants.
		stop: func() { level.Set(max(level.Level(), slog.LevelError)) },
	})
	if err == nil {
		fmt.Fprintf(s.out, "stopped after %v\n", time.Since(s.since).Round(time.Second))
	}
	return err
}

// general is the configuration that all nodes share. ownApps means that the apps of the file have replaced demo.
func (c DevCmd) general(environ []string) (cfg config.Config, ownApps bool, err error) {
	for _, s := range config.Settings() {
		if name := s.Env; !devSetting(s.Path) && (terminal.Env{Environ: environ}).Variable(name) != "" {
			return cfg, false, fmt.Errorf("the variable %s is set, but dev chooses %s of each node itself; unset it, use --listen and --data-dir, or run nodes with \"innkeeper serve\"", name, s.Path)
		}
	}
	base := DevDefaults()
	if !node.Loopback(c.Listen) {
		base.Admin = config.Default().Admin
	}
	app := config.App{ID: "demo", Lifecycle: true, Keys: []config.Key{{Key: apiclient.DevKey, Capability: map[string][]string{"[*]*": {"*"}}}}}
	app.Pusher, app.Centrifugo = devPusher(), devCentrifugo()
	if c.Webhook != "" && c.format() == dispatch.Pusher {
		app.Pusher.Webhooks = []config.PusherWebhook{{URL: c.Webhook}}
	} else if c.Webhook != "" {
		target := config.Target{URL: c.Webhook, Format: c.WebhookFormat}
		if c.hasSignedRule() {
			target.Secrets = []string{devWebhookSecret}
		}
		app.Rules = []config.Rule{{ID: "webhook", Source: "channel.state", Target: target}}
	}
	base.Apps = []config.App{app}
	if c.Config == "" {
		cfg, err = config.Override(base, environ, given(c.Settings))
	} else {
		cfg, ownApps, err = config.OverrideFromFile(base, c.Config, environ, given(c.Settings))
	}
	if ownApps && (c.Webhook != "" || c.Snippets) {
		return cfg, ownApps, terminal.UsageError(fmt.Errorf("--webhook and --snippets need the built-in app, which the apps of %s replace; remove the flag, and put any rule in that file", c.Config))
	}
	if wrong, ok := errors.AsType[*config.Error](err); ok && !ownApps {
		c.nameFlags(wrong)
	}
	return cfg, ownApps, err
}

// nameFlags tells what is wrong with the rule by the flags that it was made from.
func (c DevCmd) nameFlags(err *config.Error) {
	for i := range err.Problems {
		switch p := &err.Problems[i]; p.Key {
		case "apps[0].rules[0].target.url", "apps[0].pusher.webhooks[0].url":
			p.Key = "--webhook"
		}
	}
}

// hasSignedRule reports whether the webhook's requests have Standard Webhooks signatures. gRPC has none, and Pusher has its own.
func (c DevCmd) hasSignedRule() bool {
	isHTTP := strings.HasPrefix(strings.ToLower(c.Webhook), "http")
	return isHTTP && c.format() != dispatch.Pusher
}

// format is the one that events go out in.
func (c DevCmd) format() dispatch.Format {
	return cmp.Or(dispatch.Format(c.WebhookFormat), dispatch.DefaultFormat(c.Webhook))
}

// dataDir makes the directory and says how to remove it, if that is to be done.
func (c DevCmd) dataDir() (dir string, remove func() error, err error) {
	if c.DataDir == "" {
		dir, err = os.MkdirTemp("", "innkeeper-dev-")
		return dir, func() error { return os.RemoveAll(dir) }, err
	}
	dir, err = config.ExpandHome(c.DataDir)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return "", nil, fmt.Errorf("--data-dir: %w", err)
	}
	return dir, func() error { return nil }, nil
}

// devCluster is the configuration of each node.
type devCluster []config.Config

// place gives each node its addresses and its directory.
func (c DevCmd) place(dir string, general config.Config) (devCluster, error) {
	// The port between nodes must not be one that clients were promised.
	avoid := map[int]bool{}
	if _, port, err := net.SplitHostPort(c.Listen); err == nil {
		first, _ := strconv.Atoi(port)
		for i := range adminOffset + maxDevNodes {
			avoid[first+i] = true
		}
	}
	where, err := loadPlace(dir, c.Nodes, avoid)
	if err != nil {
		return nil, err
	}
	serve, err := where.edges(c.Listen)
	if err != nil {
		return nil, err
	}
	var gossip []string
	for _, n := range where.Nodes {
		gossip = append(gossip, n.Gossip)
	}
	var cluster devCluster
	for i, n := range where.Nodes {
		cfg := general
		cfg.Node = config.Node{
			DataDir: filepath.Join(dir, fmt.Sprintf("node%d", i)), Listen: serve[i].client, AdminListen: serve[i].admin,
			ClusterListen: n.Cluster, GossipListen: n.Gossip, Join: gossip, BootstrapExpect: where.Founders, TLS: general.Node.TLS,
		}
		if len(where.Nodes) > 1 {
			cfg.Node.Name = fmt.Sprintf("node%d", i) // the host's name would be that of all
		}
		switch {
		case i >= where.Founders:
			cfg.Node.BootstrapExpect = 0 // came later
		case where.Founders == 1:
			cfg.Node.Join = nil // the later ones join it
		}
		if err := cfg.Validate(); err != nil {
			return nil, err
		}
		cluster = append(cluster, cfg)
	}
	// Only now: a start that is refused, such as for a port in use, must not decide how many nodes the directory holds.
	return cluster, where.save(dir)
}

// build builds all nodes, or none.
func (cluster devCluster) build(env terminal.Env, newNode NodeFactory, level *slog.LevelVar, guard *resources.Guard) ([]Node, error) {
	lost := terminal.DetachOutput(env, cluster[0].Log)
	var nodes []Node
	for i, cfg := range cluster {
		n, err := newNode(node.Options{Config: cfg, Logger: slog.New(terminal.NewLogHandler(cfg.Log, env.Stderr, level)).With("dev", i), LostLogLines: lost, Resources: guard})
		if err != nil {
			// The ones built before hold their ports until the process ends, which is next.
			return nil, explain(err, cfg)
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// uptime is the clock of the state lines: seconds since the start.
func uptime(since time.Time) string { return fmt.Sprintf("%7.1fs", time.Since(since).Seconds()) }
