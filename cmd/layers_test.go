package cmd

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// dialects are the client protocols. Add a new dialect here.
var dialects = []string{"transport/ably", "transport/centrifugo", "transport/pusher"}

// boundaries lists packages that must not depend on others, directly or through any chain of imports. Each path includes the
// packages below it.
var boundaries = []struct {
	from, to []string
	reason   string
}{
	{
		[]string{"transport/gateway", "transport/ws", "transport/auth", "transport/limits", "transport/errcode", "transport/channelname"},
		dialects, "protocol-neutral packages serve every dialect",
	},
	{[]string{"transport/ws"}, []string{"channel", "transport/gateway"}, "WebSocket framing is independent of channels"},
	{[]string{"transport/meter"}, dialects, "usage is recorded in the same way for every dialect"},
	{[]string{"cmd/node/config"}, []string{"transport/gateway"}, "a configuration is read and validated without the code that serves clients"},
	{[]string{"transport/dispatch/events"}, []string{"transport/dispatch/messages"}, "the delivery engines are independent"},
	{[]string{"transport/dispatch/messages"}, []string{"transport/dispatch/events"}, "the delivery engines are independent"},
	{[]string{"channel"}, []string{"transport"}, "channels are independent of how clients reach them"},
	{[]string{"cmd/innkeeper", "cmd/node", "cmd/consumer"}, []string{"cmd/internal/testkit"}, "the product must not link test tooling"},
}

// importGraph maps each package of this module to the packages of this module that it imports, excluding tests.
type importGraph map[string][]string

func loadImportGraph(t *testing.T) importGraph {
	graph := importGraph{}
	for _, p := range packages(t) {
		path := strings.TrimPrefix(p.ImportPath, module)
		for _, imported := range p.Imports {
			if ours, ok := strings.CutPrefix(imported, module); ok {
				graph[path] = append(graph[path], ours)
			}
		}
	}
	return graph
}

func withinAny(path string, parents []string) bool {
	return slices.ContainsFunc(parents, func(parent string) bool { return within(path, parent) })
}

// chain returns the shortest chain of imports from start to one of the targets, or nil.
func (g importGraph) chain(start string, targets []string) []string {
	seen := map[string]bool{start: true}
	for queue := [][]string{{start}}; len(queue) > 0; queue = queue[1:] {
		for _, next := range g[queue[0][len(queue[0])-1]] {
			longer := append(slices.Clone(queue[0]), next)
			if withinAny(next, targets) {
				return longer
			}
			if !seen[next] {
				seen[next] = true
				queue = append(queue, longer)
			}
		}
	}
	return nil
}

// violations describes every chain of imports that crosses a boundary or leads from one of the dialects to another.
func (g importGraph) violations(dialects []string) (found []string) {
	check := func(from, to []string, reason string) {
		for _, path := range slices.Sorted(maps.Keys(g)) {
			if chain := g.chain(path, to); chain != nil && withinAny(path, from) {
				found = append(found, strings.Join(chain, " -> ")+": "+reason)
			}
		}
	}
	for _, b := range boundaries {
		check(b.from, b.to, b.reason)
	}
	for i, dialect := range dialects {
		check([]string{dialect}, slices.Delete(slices.Clone(dialects), i, i+1), "dialects must not import each other")
	}
	return found
}

func TestImportBoundaries(t *testing.T) {
	for _, violation := range loadImportGraph(t).violations(dialects) {
		t.Error(violation)
	}
}

func TestImportBoundariesFindPlantedImports(t *testing.T) {
	for want, graph := range map[string]importGraph{
		"transport/gateway -> transport/filter -> transport/ably/wire": {"transport/gateway": {"transport/filter"}, "transport/filter": {"transport/ably/wire"}},
		"transport/limits/enforcer -> transport/ably":                  {"transport/limits/enforcer": {"transport/ably"}},
		"transport/pusher -> transport/ably/rest":                      {"transport/pusher": {"transport/ably/rest"}},
		"cmd/innkeeper -> cmd/internal/testkit/checker":                {"cmd/innkeeper": {"cmd/internal/testkit/checker"}},
	} {
		found := graph.violations([]string{"transport/ably", "transport/pusher"})
		if len(found) != 1 || !strings.HasPrefix(found[0], want+":") {
			t.Errorf("found %q, want %s", found, want)
		}
	}
}

// TestGatewayKnowsOnlyFramesOfChannels is not among the boundaries, because those include the packages below a path.
func TestGatewayKnowsOnlyFramesOfChannels(t *testing.T) {
	graph := loadImportGraph(t)
	seen := map[string]bool{}
	for queue := []string{"transport/gateway"}; len(queue) > 0; queue = queue[1:] {
		for _, next := range graph[queue[0]] {
			if next == "channel" || next == "channel/host" {
				t.Errorf("transport/gateway depends on channel through %s; move what it needs to channel/frame", queue[0])
			} else if !seen[next] {
				seen[next], queue = true, append(queue, next)
			}
		}
	}
	if !seen["channel/frame"] {
		t.Error("the search did not reach channel/frame")
	}
}
