package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
)

func TestStatusShowsTheNodesAssessment(t *testing.T) {
	t.Parallel()
	health := admin.Health{Status: admin.Degraded, Problems: []admin.Problem{{Severity: admin.Error, Summary: "rule a is failing", Detail: "\x1b[2J\n", Remedy: "fix it"}}}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.String() == "/cluster?health=true" {
			json.NewEncoder(w).Encode(map[string]any{"health": health})
		}
	}))
	defer node.Close()
	code, out, errs := command("status", "--admin", node.URL)
	if got := lines(out); code != terminal.ExitOK || len(got) < 2 || got[0] != "status degraded" || got[1] != `problem error: rule a is failing: \x1b[2J\n; fix it` {
		t.Errorf("code %d:\n%s%s", code, out, errs)
	}
}

func TestHelpBeginsWithTheFirstCommands(t *testing.T) {
	t.Parallel()
	_, out, _ := command("--help")
	_, list, _ := strings.Cut(out, "Get started:\n")
	first, rest, _ := strings.Cut(list, "\n\n")
	if got := lines(first); len(got) > 8 || !strings.HasPrefix(got[0], "dev ") || !strings.Contains(rest, "Use a cluster:") {
		t.Errorf("the help is:\n%s", out)
	}
}

func TestAFileInTheWorkingDirectory(t *testing.T) {
	inDirectoryWith(t, "innkeeper.yaml", "node: {name: mine}\napps: [{id: demo, keys: [{key: 'demo.root:secret'}]}]\n")
	const hint = "innkeeper serve --config innkeeper.yaml"
	if _, log := serveConfig(t, nil); !strings.Contains(log, hint) {
		t.Errorf("serve does not mention the file:\n%s", log)
	}
	if _, log := serveConfig(t, nil, "--config", "innkeeper.yaml"); strings.Contains(log, hint) {
		t.Errorf("serve says that it ignores the file that it uses:\n%s", log)
	}
	_, short, _ := command("config", "check", "innkeeper.yaml")
	_, all, _ := command("config", "check", "--all", "innkeeper.yaml")
	if len(lines(short)) > 6 || !strings.Contains(short, "mine") || !strings.Contains(all, "node.listen") {
		t.Errorf("config check prints:\n%s\nand with --all:\n%s", short, all)
	}
}
