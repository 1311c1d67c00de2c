// Package cmd holds the programs; this test holds the shape of the whole: which room may know which.
package cmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "innkeeper/"

// rooms says what each room may import of ours, and why no more. A room's own leaves (room/leaf) are part of it, unless
// they have a line of their own; its tests obey the same rule.
var rooms = []struct {
	room  string
	may   []string
	since string
}{
	{"actor", []string{"actor/turn"}, "mailboxes carry anything and know nothing: not what a channel is, not that there is a network"},
	{"actor/turn", nil, "clients, links and actors take part in turns without knowing each other"},
	{"channel/event", nil, "every package may import it"},
	{"channel/frame", nil, "what nodes say to each other about channels can be read, written and tested without what a channel is"},
	{"channel/annotations", []string{"channel/frame"}, "how annotations are counted is a pure function of them, which clients of REST and owners share"},
	{"channel/replication", []string{"channel/frame", "cluster/ring"}, "replication and takeover see channels only through interfaces, so they can be read and tested on their own"},
	{"channel/replication/replicas", []string{"channel/frame", "channel/replication", "cluster/ring", "cluster/tables"}, "who is in sync is rows of the log; the node passes it in"},
	{"channel/input", nil, "every part of a channel receives these values"},
	{"channel/serial", []string{"channel/frame"}, "positions are plain values"},
	{"channel/presence", []string{"channel/frame", "channel/input"}, "the presence set returns events, and does not know how they are published"},
	{"channel/occupancy", []string{"channel/frame", "channel/input", "channel/presence"}, "occupancy does not depend on messages"},
	{"channel/history", []string{"channel/annotations", "channel/frame", "channel/input", "channel/serial"}, "messages do not depend on who is attached"},
	{"channel", []string{"channel/annotations", "channel/frame", "channel/history", "channel/input", "channel/occupancy", "channel/presence", "channel/replication", "channel/serial"}, "the state machine has no actors, clocks or I/O, so that it can be tested with plain calls"},
	{"channel/host", []string{"cluster/clock", "cluster/ring", "actor", "actor/turn", "channel", "channel/frame", "channel/history", "channel/input", "channel/occupancy", "channel/replication", "channel/serial"}, "it runs channels without knowing sockets, Raft or gossip"},
	{"channel/backpressure", []string{"channel/frame", "channel/host"}, "it stands between the host and the links"},
	{"cluster/clock", nil, "cluster time is computed from clock readings; the node passes in how to ask its peers"},
	{"cluster/backoff", nil, "every package may import it"},
	{"cluster/protocol", nil, "every package may import it"},
	{"cluster/tokenbucket", nil, "every package may import it"},
	{"cluster/tick", nil, "every package may import it"},
	{"cluster/wire", nil, "every package may import it"},
	{"cluster/ring", nil, "placement is a pure function that every node must compute alike"},
	{"cluster/rawsocket", nil, "it reads and writes bytes, for links and for clients alike"},
	{"cluster/secure", nil, "who may speak with nodes is decided before anything is understood of what they say; all cryptography between nodes is here"},
	{"cluster/topology", []string{"cluster/ring"}, "placement across failure domains is a pure function that every node must compute alike"},
	{"cluster/multicast", nil, "it orders opaque payloads, over links that the cluster passes in"},
	{"cluster/internal/testnet", nil, "it is an in-memory network for tests"},
	{"cluster/link", []string{"actor/turn", "cluster/internal/testnet", "cluster/protocol", "cluster/rawsocket", "cluster/secure"}, "it carries bytes between nodes without knowing who the members are"},
	{"cluster/gossip", []string{"cluster/link", "cluster/secure", "cluster/wire"}, "it discovers nodes and addresses; the log decides who is a member"},
	{"cluster", []string{"cluster/gossip", "cluster/link", "cluster/internal/testnet", "actor", "actor/turn", "cluster/multicast", "cluster/topology", "cluster/rawsocket", "cluster/ring", "cluster/secure"}, "it moves partitions and bytes, never channels"},
	{"raftstore/workers", nil, "assignments are a pure function of the log, which every node must compute alike"},
	{"raftstore/journal", nil, "it stores bytes, and knows nothing of Raft"},
	{"raftstore", []string{"raftstore/journal", "raftstore/workers", "cluster/clock", "cluster/ring"}, "the log knows members, partitions and events, not who sends them where"},
	{"archive", nil, "it knows keys and bytes; what a publish is, and who owns a channel, others know"},
	{"archive/dump", []string{"archive"}, "a file of messages is read without a node"},
	{"archive/remote", []string{"archive"}, "it asks through what it is given, so that two archives in one test are two nodes"},
	{"archive/stored", []string{"cluster/clock", "archive", "archive/dump", "archive/remote", "channel", "channel/frame", "channel/history", "cluster/ring", "cluster/tables"}, "which node has which messages is worked out with what the cluster and the log say; the node passes both in"},
	{"transport", []string{"raftstore/workers", "transport/egress", "transport/httpclient", "cluster/clock", "actor/turn", "channel", "channel/host", "channel/annotations", "channel/frame", "channel/history", "cluster/rawsocket", "cluster/ring", "cluster/tables", "cluster/topology", "transport/tracing"}, "the edge speaks to owners through an interface; it never sees gossip or Raft"},
	{"transport/certs", nil, "certificates are read, judged and replaced without a node"},
	{"transport/centrifugo/listeners", []string{"transport", "transport/certs"}, "it adds TLS to the server API; the node opens the sockets"},
	{"transport/egress", nil, "every outgoing connection uses it, whatever its protocol"},
	{"transport/httpclient", []string{"transport/egress"}, "every HTTP client of the node can use it"},
	{"transport/certs/issuance", []string{"cluster/clock", "transport/httpclient", "transport/certs", "cluster/tables"}, "certificates are rows of the log, and are ordered through what the node passes in"},
	{"transport/tracing", []string{"channel/frame"}, "spans are recorded and sent without knowing who does what they are about"},
	{"transport/tracing/hops", []string{"channel", "channel/host", "channel/frame", "transport", "transport/tracing"}, "it stands between packages that know nothing of traces, and passes on what they say"},
	{"cluster/tables", nil, "features read and write rows through its types, so that their tests run on a log in memory"},
	{"transport/limits/enforcer", []string{"cluster/clock", "channel", "channel/host", "channel/frame", "transport", "cluster/tables"}, "limits are applied with what the log and the members say; the node passes both in"},
	{"transport/auth/authority", []string{"cluster/clock", "channel/frame", "transport", "cluster/tables"}, "apps, revocations and nonces are rows of the log; package auth, which judges credentials, does no I/O"},
	{"transport/control/provision", []string{"transport/meter/usage", "cluster/clock", "transport", "cluster/tables", "transport/auth/authority", "transport/limits/enforcer"}, "what operators change are rows of the log; how the configuration is checked comes in through an interface"},
	{"transport/control/applied", []string{"cluster/clock", "cluster/tables"}, "apps of files are rows of the log; what is in them is up to who passes them in"},
	{"transport/meter/usage", []string{"cluster/clock", "channel", "channel/host", "cluster/ring", "cluster/tables", "transport", "transport/limits/enforcer", "transport/meter/recorder"}, "reports read the meter; the simulated month also runs the recorder and the enforcer"},
	{"transport/meter/recorder", []string{"cluster/clock", "channel", "channel/host", "channel/frame", "cluster/ring", "transport", "cluster/tables"}, "package meter counts without clock or network; this one reports, samples and writes"},
	{"transport/peers", []string{"transport", "cluster/tables"}, "a gateway asks for connections of other nodes through an interface; this is what answers"},
	{"transport/dispatch/rules", []string{"channel/frame", "transport"}, "the dispatcher serves the rules that it is given; where they come from and how they change is decided here"},
	{"transport/admin/overview", []string{"cluster/topology", "channel", "channel/host", "channel/frame", "transport", "cluster/tables", "transport/auth/authority", "transport/limits/enforcer"}, "package admin shows what it is given; this one asks the other nodes, through an interface"},
	{"transport/admin/audit", []string{"transport", "cluster/tables"}, "who changed what is rows of the log; the node passes it in"},
	{"docs", nil, "it is text, of which programs show parts"},
	{"docs/examples", nil, "people copy them, and speak to a node as they do, over HTTP"},
	{"cmd", []string{
		"raftstore/workers", "archive", "archive/dump", "archive/remote", "archive/stored", "docs", "actor", "actor/turn", "channel", "channel/annotations", "channel/frame", "channel/backpressure", "channel/host", "channel/replication", "channel/replication/replicas", "cluster", "cluster/clock", "cluster/gossip", "cluster/link", "cluster/multicast", "cluster/rawsocket", "cluster/ring", "cluster/secure", "cluster/topology", "raftstore", "transport", "cluster/tables", "transport/limits/enforcer", "transport/auth/authority",
		"transport/control/applied", "transport/control/provision", "transport/meter/usage", "transport/meter/recorder", "transport/dispatch/rules", "transport/admin/overview", "transport/admin/audit", "transport/peers",
		"transport/certs", "transport/certs/issuance", "transport/egress", "transport/httpclient", "transport/tracing", "transport/tracing/hops", "transport/centrifugo/listeners",
	}, "it builds everything from its parts"},
}

// leaves are packages that every package may import. They import nothing from this module.
var leaves = []string{"channel/event", "cluster/backoff", "cluster/protocol", "cluster/tick", "cluster/tokenbucket", "cluster/wire"}

// homes are the rooms that alone use a module, outside of tests.
var homes = []struct {
	path  string
	rooms []string
	since string
}{
	{"github.com/hashicorp/memberlist", []string{"cluster/gossip"}, "gossip suggests, the log decides: nobody else may act on gossip"},
	{"github.com/hashicorp/raft", []string{"raftstore"}, "futures, timeouts and leadership have traps that one room knows"},
	{"github.com/cockroachdb/pebble", []string{"archive", "cmd/internal/testkit/faultfs"}, "what is stored of messages is the archive's"},
	{"go.etcd.io/bbolt", []string{"raftstore"}, "what is on disk is the log's"},
	{"github.com/coder/websocket", []string{"transport", "cmd/internal/client", "cmd/internal/testkit/nodetest", "cmd/internal/testkit/pusherclient"}, "sockets of a node are written to by one guarded writer; the tools are its clients"},
	{"github.com/jmespath-community/go-jmespath", []string{"transport/filter"}, "expressions come from clients, so nothing may evaluate them without a bound on its cost"},
	{"github.com/vmihailenco/msgpack", []string{"transport", "channel", "cluster", "raftstore", "archive"}, "codecs only"},
	{"github.com/aws", []string{"transport/dispatch/target/aws"}, "the dispatcher knows targets only through their interface"},
	{"github.com/twmb", []string{"transport/dispatch/target/kafka", "cmd/internal/testkit/backends"}, "the dispatcher knows targets only through their interface"},
	{"github.com/nats-io", []string{"transport/dispatch/target/nats", "cmd/internal/testkit/backends"}, "the dispatcher knows targets only through their interface"},
	{"github.com/rabbitmq", []string{"transport/dispatch/target/amqp", "cmd/internal/testkit/backends"}, "the dispatcher knows targets only through their interface"},
	{"github.com/jackc", []string{"transport/dispatch/target/postgres", "transport/outbox", "cmd/internal/testkit/backends"}, "other packages know targets and outboxes only through interfaces"},
	{"github.com/mholt/acmez", []string{"transport/certs/issuance"}, "how often a CA is asked is decided in one place"},
	{"github.com/coreos/go-oidc", []string{"transport/admin/signon"}, "people sign in at identity providers in one place"},
	{"github.com/pires/go-proxyproto", []string{"transport/forwarded"}, "whose word about a client's address counts is decided in one place"},
	{"github.com/prometheus", []string{"transport/admin", "cmd/node"}, "rooms keep plain counters; what exports them is decided where they are joined"},
	{"go.opentelemetry.io", []string{"transport/tracing"}, "other packages record spans through a Tracer that costs nothing when it is nil"},
	{"github.com/knadh/koanf", []string{"cmd/node/config"}, "settings have one source"},
	{"github.com/alecthomas/kong", []string{"cmd/innkeeper", "cmd/internal/testkit/bench", "cmd/internal/testkit/chaos", "cmd/internal/testkit/simulate"}, "command lines belong to programs"},
}

// keeper is the package that only keeps modules in go.mod.
const keeper = "cmd/zz"

// pkg is what go list says of a package.
type pkg struct {
	Dir, ImportPath                    string
	GoFiles                            []string
	Imports, TestImports, XTestImports []string
}

func packages(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-e", "-json=Dir,ImportPath,GoFiles,Imports,TestImports,XTestImports", "./...")
	cmd.Dir = ".."
	out, err := cmd.Output()
	if err != nil {
		if e, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Fatalf("go list: %v\n%s", err, e.Stderr)
		}
		t.Fatalf("go list: %v", err)
	}
	var list []pkg
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := dec.Decode(&p); err == io.EOF {
			return list
		} else if err != nil {
			t.Fatal(err)
		}
		list = append(list, p)
	}
}

// within tells whether a path is a package or below it.
func within(path, parent string) bool {
	return path == parent || strings.HasPrefix(path, parent+"/")
}

// roomOf is the line of rooms for a package: the longest that it is within, -1 for none.
func roomOf(path string) int {
	best := -1
	for i, r := range rooms {
		if within(path, r.room) && (best < 0 || len(r.room) > len(rooms[best].room)) {
			best = i
		}
	}
	return best
}

func TestRoomsKnowOnlyWhatTheyMay(t *testing.T) {
	for _, p := range packages(t) {
		path := strings.TrimPrefix(p.ImportPath, module)
		from := roomOf(path)
		if from < 0 {
			t.Errorf("%s belongs to no room; the rooms are in this file", path)
			continue
		}
		// Any test may generate certificates.
		ofTests := slices.DeleteFunc(slices.Concat(p.TestImports, p.XTestImports), func(s string) bool { return s == module+"transport/certs/certstest" })
		for _, imported := range slices.Concat(p.Imports, ofTests) {
			ours, ok := strings.CutPrefix(imported, module)
			if !ok {
				continue
			}
			if to := roomOf(ours); to != from && !slices.Contains(leaves, ours) && (to < 0 || !slices.Contains(rooms[from].may, rooms[to].room)) {
				t.Errorf("%s imports %s; %s may import %s of ours, since %s", path, ours, rooms[from].room, list(rooms[from].may), rooms[from].since)
			}
		}
	}
}

func TestModulesHaveOneHome(t *testing.T) {
	for _, p := range packages(t) {
		path := strings.TrimPrefix(p.ImportPath, module)
		if path == keeper {
			continue
		}
		for _, imported := range p.Imports {
			for _, h := range homes {
				if within(imported, h.path) && !slices.ContainsFunc(h.rooms, func(room string) bool { return within(path, room) }) {
					t.Errorf("%s imports %s, which only %s may, since %s", path, imported, list(h.rooms), h.since)
				}
			}
			if first, _, _ := strings.Cut(imported, "/"); path == "actor" && strings.Contains(first, ".") {
				t.Errorf("actor imports %s; it needs the standard library only", imported)
			}
		}
	}
}

// calls are what a room below cmd must leave to cmd.
var calls = map[string]string{
	"net.Listen":              "a room is given its listeners, so that whole clusters run on an in-memory network",
	"net.ListenPacket":        "a room is given its listeners, so that whole clusters run on an in-memory network",
	"net.ListenTCP":           "a room is given its listeners, so that whole clusters run on an in-memory network",
	"net.ListenUDP":           "a room is given its listeners, so that whole clusters run on an in-memory network",
	"net.Dial":                "a room is given a way to dial, so that whole clusters run on an in-memory network",
	"net.DialTimeout":         "a room is given a way to dial, so that whole clusters run on an in-memory network",
	"http.ListenAndServe":     "a room is given its listeners, so that whole clusters run on an in-memory network",
	"os.Exit":                 "a node ends by returning an error: it may be one of several in a process",
	"log.Fatal":               "a node ends by returning an error: it may be one of several in a process",
	"log.Fatalf":              "a node ends by returning an error: it may be one of several in a process",
	"slog.SetDefault":         "the logger is handed down: several nodes share a process",
	"signal.Notify":           "signals belong to programs",
	"signal.NotifyContext":    "signals belong to programs",
	"flag.Parse":              "flags belong to programs",
	"prometheus.Register":     "metrics are registered where rooms are joined: several nodes share a process",
	"prometheus.MustRegister": "metrics are registered where rooms are joined: several nodes share a process",
}

func TestRoomsLeaveTheProcessToCmd(t *testing.T) {
	for _, p := range packages(t) {
		if path := strings.TrimPrefix(p.ImportPath, module); within(path, "cmd") || within(path, "docs/examples") {
			continue
		}
		for _, file := range p.GoFiles {
			found, err := forbidden(filepath.Join(p.Dir, file), nil)
			if err != nil {
				t.Error(err)
			}
			for _, f := range found {
				t.Error(f)
			}
		}
	}
}

// forbidden lists the calls in a file that only cmd may make. src is the text, nil to read the file.
func forbidden(file string, src any) (found []string, err error) {
	fset := token.NewFileSet()
	tree, err := parser.ParseFile(fset, file, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	names := map[string]string{} // as the file calls a package → the last element of its path
	for _, spec := range tree.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		name := path[strings.LastIndexByte(path, '/')+1:]
		if spec.Name != nil {
			names[spec.Name.Name] = name
		} else {
			names[name] = name
		}
	}
	ast.Inspect(tree, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if id, ok := sel.X.(*ast.Ident); ok && names[id.Name] != "" {
				call := names[id.Name] + "." + sel.Sel.Name
				if why, bad := calls[call]; bad {
					found = append(found, fmt.Sprintf("%s uses %s, but %s", fset.Position(sel.Pos()), call, why))
				}
			}
		}
		return true
	})
	return found, nil
}

// TestTheScanSees keeps the scan honest: a test that finds nothing anywhere proves nothing.
func TestTheScanSees(t *testing.T) {
	found, err := forbidden("x.go", `package x
import ("net"; system "os"; "log/slog")
type thing struct{}
func (thing) Listen() {}
func f(os thing) { net.Listen("tcp", ""); system.Exit(1); os.Listen(); slog.SetDefault(nil) }
`)
	if err != nil || len(found) != 3 {
		t.Errorf("found %q, %v; want net.Listen, os.Exit and slog.SetDefault", found, err)
	}
	if roomOf("cluster/ring") == roomOf("cluster") || roomOf("cluster/links") != roomOf("cluster") || roomOf("clusters") >= 0 {
		t.Error("packages are assigned to the wrong rooms")
	}
}

func list(paths []string) string {
	if len(paths) == 0 {
		return "nothing"
	}
	return strings.Join(paths, ", ")
}
