package serve

import (
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"innkeeper/actor/std/plural"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

// screen tells a developer where the cluster is, how to use it and how its nodes are.
type screen struct {
	out     io.Writer
	cmd     DevCmd
	dir     string
	nodes   []Node
	since   time.Time
	ready   []bool
	greeted bool
	keySet  bool // a variable names a key, which commands would use
}

func newScreen(env terminal.Env, cmd DevCmd, dir string, nodes []Node) *screen {
	what := "a node"
	if len(nodes) > 1 {
		what = fmt.Sprintf("%d nodes", len(nodes))
	}
	fmt.Fprintf(env.Stdout, "starting %s\n", what)
	keySet := env.Variable(config.KeyEnv) != "" || env.Variable(config.KeyEnv+config.FileSuffix) != ""
	return &screen{out: env.Stdout, cmd: cmd, dir: dir, nodes: nodes, since: time.Now(), ready: make([]bool, len(nodes)), keySet: keySet}
}

// startPatience is how long nodes may take to start before what they wait for is shown.
const startPatience = 10 * time.Second

// changed prints a line for a node that is ready, or that is not any more, and the greeting once all are ready for the first time.
func (s *screen) changed(node int, state error) {
	s.ready[node] = state == nil
	if state != nil && !s.greeted && time.Since(s.since) < startPatience {
		return // it starts
	}
	n := s.nodes[node]
	fmt.Fprintf(s.out, "%s  node %d  clients http://%s  admin http://%s  %s\n", uptime(s.since), node, n.ClientAddr(), n.AdminAddr(), stateText(state))
	for _, ready := range s.ready {
		if !ready {
			return
		}
	}
	if !s.greeted {
		s.greeted = true
		s.greet()
	}
}

func (s *screen) greet() {
	first := reachable(s.nodes[0].ClientAddr())
	kept := "removed at the end; keep it with --data-dir DIR"
	if s.cmd.DataDir != "" {
		kept = "kept"
	}
	urls := &strings.Builder{}
	for i, n := range s.nodes {
		fmt.Fprintf(urls, "  node %d   clients http://%s   admin http://%s\n", i, reachable(n.ClientAddr()), reachable(n.AdminAddr()))
	}
	events := ""
	if s.cmd.Webhook != "" {
		events = fmt.Sprintf("  events   %s (%s)\n", s.cmd.Webhook, s.cmd.format())
	}
	// The address is always named, with its scheme: a selected context or a variable would send the commands to another cluster, or have
	// them speak TLS.
	elsewhere := " --url http://" + first
	if u, err := apiclient.ParseAddress("url", first); s.keySet || err == nil && !apiclient.OnThisMachine(u) {
		elsewhere += " --key " + apiclient.DevKey
	}
	fmt.Fprintf(s.out, `
Innkeeper is ready: %s, for development only.

  key      %s
%s  dashboard  http://%s/dashboard/
%s  data     %s (%s)

In other terminals:

  %s subscribe%s
  %s publish chat:hello hello%s

%s
Stop with Ctrl-C.

`, plural.Count(len(s.nodes), "node"), apiclient.DevKey, urls, reachable(s.nodes[0].AdminAddr()), events, s.dir, kept, terminal.ProgramName(), elsewhere, terminal.ProgramName(), elsewhere, s.snippets())
}

// snippets returns client code for the cluster's addresses, or how to get it.
func (s *screen) snippets() string {
	if !s.cmd.Snippets {
		return "For Ably, Centrifugo, Pusher, Laravel and curl examples, start with --snippets.\n"
	}
	first, last := reachable(s.nodes[0].ClientAddr()), reachable(s.nodes[len(s.nodes)-1].ClientAddr())
	host, port, _ := net.SplitHostPort(first)
	return fmt.Sprintf(`JavaScript (npm install ably; save as hello.mjs; node hello.mjs):

  import * as Ably from 'ably';
  const client = new Ably.Realtime({
    key: '%s', endpoint: '%s', port: %s, tls: false, useBinaryProtocol: true,
  });
  const channel = client.channels.get('chat:hello', { params: { occupancy: 'metrics' } });
  await channel.subscribe((m) => console.log(m.name, m.data));
  await channel.publish('greeting', 'hello');

%s
curl:

  # publish
  curl -u %s -H 'Content-Type: application/json' -d '{"name":"greeting","data":"hello"}' http://%s/channels/chat:hello/messages
  # read a channel's occupancy
  curl -u %s http://%s/channels/chat:hello
  # list the open channels
  curl -u %s 'http://%s/channels?by=value'
  # what became occupied and vacated, waiting for more; and what is occupied now
  curl -u %s 'http://%s/events?after=0&limit=100&wait=20s'
  curl -u %s 'http://%s/occupied'
`, apiclient.DevKey, host, port, centrifugoGreeting(first)+"\n"+pusherGreeting(host, port), apiclient.DevKey, last, apiclient.DevKey, first, apiclient.DevKey, first, apiclient.DevKey, first, apiclient.DevKey, first)
}

// reachable is an address to connect to: a node that listens on all of the machine's is reached at the local one.
func reachable(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
