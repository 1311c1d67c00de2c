package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/node/config"
)

// Exit codes; the help of the program lists them too. A second signal ends with 128 plus the signal's number.
const (
	exitOK      = 0 // done, or stopped by a signal
	exitRefused = 1 // could not start: configuration, port or data directory; refused; or what is shown is bad
	exitUsage   = 2 // command line not understood
	exitFailed  = 3 // failed while running, or did not stop in time
)

const description = `A clustered realtime message broker with exact occupancy tracking. Clients connect with Ably, Centrifugo or Pusher SDKs.

To try it, run each command in a separate terminal:
  innkeeper dev
  innkeeper subscribe chat:hello
  innkeeper publish chat:hello hello

Exit codes: 0 success or graceful shutdown; 1 startup failure, rejected request or unhealthy status; 2 invalid command line; 3 runtime failure or shutdown timeout; 128 + n forced exit by a second signal n.`

// commands is the command line.
type commands struct {
	Dev       devCmd           `cmd:"" group:"start" help:"Run a development cluster in one process."`
	Subscribe subscribeCmd     `cmd:"" group:"start" help:"Subscribe to channels and print messages, presence and occupancy."`
	Debug     debugCmd         `cmd:"" group:"start" help:"Watch an app live, and see why clients are refused."`
	Publish   publishCmd       `cmd:"" group:"start" help:"Publish a message on a channel."`
	Channels  channelsCmd      `cmd:"" group:"start" help:"List the open channels of an app (--app ID), and show their occupancy."`
	Serve     serveCmd         `cmd:"" group:"start" help:"Run one node of a cluster."`
	Status    clusterStatusCmd `cmd:"" group:"start" help:"Show whether a cluster is healthy, and list its problems."`

	Presence presenceCmd `cmd:"" group:"use" help:"List a channel's presence members, or enter presence."`
	Work     workCmd     `cmd:"" group:"use" help:"Run a command for each occupied channel, on one worker of a group."`
	Workers  workersCmd  `cmd:"" group:"use" help:"Show and manage worker groups."`
	Bench    benchCmd    `cmd:"" group:"use" help:"Measure a cluster's throughput and latency."`
	Token    tokenCmd    `cmd:"" group:"use" help:"Create tokens for clients."`
	Context  contextCmd  `cmd:"" group:"use" help:"Save cluster addresses and credentials under a name."`

	Config configCmd `cmd:"" group:"run" help:"Work with configuration files."`

	Cluster     clusterCmd     `cmd:"" group:"operate" help:"Inspect a cluster and manage its members."`
	Messages    messagesCmd    `cmd:"" group:"operate" help:"Show, export, import and delete stored messages."`
	Connections connectionsCmd `cmd:"" group:"operate" help:"List and close client connections."`

	Events eventsCmd `cmd:"" group:"use" help:"Follow or replay state events."`
	Stats  statsCmd  `cmd:"" group:"use" help:"Show an app's usage statistics."`
	Health healthCmd `cmd:"" group:"operate" help:"Check whether the node on this machine is ready."`

	Drain drainCmd `cmd:"" group:"operate" help:"Hand over a node's partitions and clients, and stop it."`
	Audit auditCmd `cmd:"" group:"operate" help:"Show the audit log."`

	Apps       appsCmd       `cmd:"" group:"manage" help:"Manage apps."`
	Keys       keysCmd       `cmd:"" group:"manage" help:"Manage API keys."`
	Namespaces namespacesCmd `cmd:"" group:"manage" help:"Manage namespaces."`
	Rules      rulesCmd      `cmd:"" group:"manage" help:"Manage the rules that deliver events to targets."`
	Dialects   dialectsCmd   `cmd:"" group:"manage" help:"Manage the Centrifugo and Pusher settings of apps."`
	Blocks     blocksCmd     `cmd:"" group:"manage" help:"Block users in all protocols."`
	Limits     limitsCmd     `cmd:"" group:"manage" help:"Manage the limits of apps and accounts."`
	Plans      plansCmd      `cmd:"" group:"manage" help:"Manage plans, which are named sets of limits."`
	Usage      usageCmd      `cmd:"" group:"manage" help:"Report the usage of each account and app, for billing."`

	Backup  backupCmd  `cmd:"" group:"operate" help:"Back up a running cluster to a file."`
	Restore restoreCmd `cmd:"" group:"run" help:"Create the data directory of a new cluster from a backup."`
	Repair  repairCmd  `cmd:"" group:"run" help:"Repair the damaged data directory of a stopped node."`
	Recover recoverCmd `cmd:"" group:"run" help:"Continue from one stopped node after the quorum is permanently lost."`

	Secret secretCmd `cmd:"" group:"run" help:"Generate a secret for cluster.secrets or admin.tokens."`

	Help        helpCmd       `cmd:"" group:"run" help:"Show the help of a command."`
	Completion  completionCmd `cmd:"" group:"run" help:"Print a shell completion script."`
	Version     versionCmd    `cmd:"" group:"run" help:"Show the version, Go version and revision."`
	ShowVersion versionFlag   `name:"version" help:"Show the version."`
}

// commandGroups order the list of commands.
var commandGroups = []kong.Group{
	{Key: "start", Title: "Get started:"},
	{Key: "use", Title: "Use a cluster:"},
	{Key: "run", Title: "Run nodes:"},
	{Key: "operate", Title: "Operate a cluster:"},
	{Key: "manage", Title: "Manage apps:"},
	{Key: "which", Title: "Cluster address and credentials:"},
}

// world is what a command may touch outside of its flags.
type world struct {
	environ        []string
	stdin          io.Reader // nil for none
	stdout, stderr io.Writer
	signals        <-chan os.Signal
	hangups        func() <-chan os.Signal // begins to catch SIGHUP, which ends commands that do not call it; nil for tests
	exit           func(code int)          // ends the process at once
}

// exitError ends the program with a code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

func main() {
	enableEscapeSequences()
	signals := make(chan os.Signal, 2) // the second one must not be lost while the first is handled
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	signal.Ignore(syscall.SIGPIPE) // writes fail instead, which ends the command in order
	out, log := &output{to: os.Stdout}, &output{to: os.Stderr}
	exit := func(code int) {
		out.finish()
		log.finish()
		os.Exit(code)
	}
	exit(run(os.Args[1:], world{environ: os.Environ(), stdin: os.Stdin, stdout: out, stderr: log, signals: signals, hangups: hangups, exit: exit}))
}

// hangups catches SIGHUP, unless the process was started to ignore it, as by nohup.
func hangups() <-chan os.Signal {
	if signal.Ignored(syscall.SIGHUP) {
		return nil
	}
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
}

// parserExit carries the code out of the parser, which ends the program itself when it has shown a help text.
type parserExit int

// newParser makes the command line. Help, completion and docs/reference/cli.md come from it.
func newParser(w world) *kong.Kong {
	var cli commands
	cli.Serve.Settings = settingFlags(config.Default(), func(string) bool { return true }, false)
	cli.Dev.Settings = settingFlags(devDefault(), devSetting, true)
	parser, err := kong.New(&cli,
		kong.Name("innkeeper"),
		kong.Description(description),
		kong.Writers(w.stdout, w.stderr),
		kong.Exit(func(code int) { panic(parserExit(code)) }),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true, WrapUpperBound: 110}),
		kong.ExplicitGroups(append(commandGroups, settingGroups()...)),
		kong.Resolvers(resolver{w}),
	)
	if err != nil {
		panic(err) // our own tags are wrong
	}
	addExamples(parser.Model)
	return parser
}

// run executes one command line and returns the exit code.
func run(args []string, w world) (code int) {
	defer func() {
		if e := recover(); e != nil {
			c, ok := e.(parserExit)
			if !ok {
				panic(e)
			}
			code = int(c)
		}
	}()
	parser := newParser(w)
	if len(args) > 0 && args[0] == completeCommand {
		w.complete(parser.Model, args[1:])
		return exitOK
	}
	if len(args) == 0 {
		args = []string{"--help"}
	}
	args, w = withCentrifugoFlags(parser.Model, args, w)
	ctx, err := parser.Parse(args)
	if errors.Is(err, errReaderGone) { // of --help
		return exitOK
	}
	if err == nil {
		err = checkFilled(ctx)
	}
	if err != nil {
		fmt.Fprintf(w.stderr, "innkeeper: %v\nTry \"innkeeper --help\", or \"innkeeper COMMAND --help\".\n", err)
		return exitUsage
	}
	err = ctx.Run(w, kind(strings.Fields(ctx.Command())[0]))
	if err == nil || errors.Is(err, errReaderGone) {
		return exitOK
	}
	fmt.Fprintf(w.stderr, "innkeeper: %v\n", err)
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.code
	}
	return exitRefused
}

// checkFilled refuses an empty value for arguments with the tag filled. Left out, they mean much, such as all channels, and a shell variable
// that is not set must not mean that.
func checkFilled(ctx *kong.Context) error {
	for _, p := range ctx.Path {
		v := p.Positional
		if p.Flag != nil {
			v = p.Flag.Value
		}
		if v != nil && v.Tag.Has("filled") && v.Target.IsZero() {
			return emptyArgument(v.ShortSummary())
		}
	}
	return nil
}

func emptyArgument(name string) error {
	return fmt.Errorf("%s is empty; give a value, or leave it out (is a shell variable not set?)", name)
}
