package main

import (
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

// imageEnvironment returns the image's variable for its own file, with the data in a new directory, and further variables.
func imageEnvironment(t *testing.T, more ...string) []string {
	text := strings.ReplaceAll(read(t, "../../packaging/container.yaml"), "/data/", t.TempDir()+"/")
	return append([]string{config.FileEnv + "=" + file(t, text)}, more...)
}

func TestImageRefusesPlaceholders(t *testing.T) {
	t.Parallel()
	for _, variable := range []string{"INNKEEPER_SOKETI_CONFIG=env", "CENTRIFUGO_HTTP_API_KEY=key", "INNKEEPER_APP_SECRET=changeme"} {
		check := begin(t, imageEnvironment(t, variable), nil, "config", "check")
		if code := check.exit(); code != terminal.ExitRefused || !strings.Contains(check.err.String(), "is a placeholder") {
			t.Errorf("%s: exit code %d: %s", variable, code, &check.err)
		}
	}
}

func TestImageWithVariables(t *testing.T) {
	t.Parallel()
	soketi := []string{"SOKETI_DEFAULT_APP_KEY=key", "SOKETI_DEFAULT_APP_SECRET=" + strongSecret}
	for _, c := range []struct {
		variables        []string
		extra, apps, log string // log is empty if there must be no warning
	}{
		{nil, "", "main", ""},
		{[]string{"PORT=10000"}, "0.0.0.0:10000", "main", ""},
		{[]string{"PORT=8080"}, "", "main", ""},
		{[]string{"PORT=8180"}, "", "main", "the port of node.admin_listen"},
		{[]string{"PORT=7910"}, "", "main", "the port of node.gossip_listen"},
		{[]string{"PORT=tcp://10.0.0.1:80"}, "", "main", "is not a port"},
		{[]string{"PORT=3000", "INNKEEPER_NODE_LISTEN=127.0.0.1:9000"}, "127.0.0.1:3000", "main", ""},
		{[]string{"PORT=3000", "INNKEEPER_NODE_AUTO_CONFIGURE=false"}, "", "main", ""},
		{soketi, "0.0.0.0:6001", "main soketi", "has no id"},
		{append([]string{"SOKETI_PORT=6002", "PORT=6002", "SOKETI_DB_REDIS_HOST=redis"}, soketi...), "0.0.0.0:6002", "main soketi", "SOKETI_DB_REDIS_HOST"},
		{append([]string{"INNKEEPER_NODE_AUTO_CONFIGURE=false"}, soketi...), "", "main", "INNKEEPER_SOKETI_CONFIG=env"},
		{[]string{"SOKETI_DEBUG=1"}, "", "main", "INNKEEPER_SOKETI_CONFIG=env"},
		{[]string{"SOKETI_PORT=tcp://10.0.0.1:6001", "SOKETI_SERVICE_HOST=10.0.0.1", "SOKETI_PORT_6001_TCP_PORT=6001"}, "", "main", ""},
		{[]string{"CENTRIFUGO_HTTP_API_KEY=" + strongSecret}, "0.0.0.0:8000", "main centrifugo", ""},
		{[]string{"CENTRIFUGO_HTTP_API_KEY=short"}, "0.0.0.0:8000", "main centrifugo", "http_api.key"},
		{[]string{"CENTRIFUGO_HTTP_API_KEY=key", "INNKEEPER_NODE_AUTO_CONFIGURE=false"}, "", "main", "INNKEEPER_CENTRIFUGO_CONFIG=env"},
		{[]string{"CENTRIFUGO_API_KEY=key", "CENTRIFUGO_PORT=http://centrifugo:8000"}, "", "main", "must be a whole number"},
		{[]string{"CENTRIFUGO_HTTP_API_INSECURE=true"}, "", "main", "http_api.insecure would let anyone"},
		{[]string{"CENTRIFUGO_CLIENT_INSECURE=true"}, "", "main", "INNKEEPER_CENTRIFUGO_CONFIG=env"},
		{[]string{"CENTRIFUGO_CLIENT_INSECURE=true", "INNKEEPER_CENTRIFUGO_CONFIG=env"}, "0.0.0.0:8000", "main centrifugo", ""},
		{[]string{"CENTRIFUGO_GRPC_API_ENABLED=true"}, "", "main", "without a key would let anyone"},
		{[]string{"CENTRIFUGO_ADMIN_ENABLED=true", "CENTRIFUGO_ADMIN_PASSWORD=0123456789abcdef"}, "", "main", "who may use the admin API"},
		{[]string{"CENTRIFUGO_HTTP_SERVER_TLS_AUTOCERT_ENABLED=true", "CENTRIFUGO_HTTP_SERVER_TLS_AUTOCERT_HOST_WHITELIST=example.com"}, "", "main", "would enable TLS"},
		{[]string{"SOKETI_DEFAULT_APP_SECRET=app-secret"}, "", "main", "default secret would let anyone"},
		{append([]string{"SOKETI_APP_MANAGER_DRIVER=mysql"}, soketi...), "", "main", "the apps are in mysql"},
		{[]string{"SOCKUDO_DEFAULT_APP_KEY=key"}, "", "main", "INNKEEPER_APP_PUSHER_KEY"},
		{[]string{"REVERB_APP_KEY=key"}, "", "main", "INNKEEPER_APP_PUSHER_KEY"},
	} {
		cfg, log := serveConfig(t, imageEnvironment(t, c.variables...))
		var apps []string
		for _, app := range cfg.Apps {
			apps = append(apps, app.ID)
		}
		warned := strings.Contains(log, "check this setting")
		if strings.Join(cfg.Node.ExtraListen, " ") != c.extra || strings.Join(apps, " ") != c.apps || !strings.Contains(log, c.log) || warned != (c.log != "") {
			t.Errorf("%v: extra addresses %v, apps %v, log:\n%s", c.variables, cfg.Node.ExtraListen, apps, log)
		}
	}
	if cfg, _ := serveConfig(t, []string{"PORT=3000"}); len(cfg.Node.ExtraListen) > 0 || cfg.Node.Listen != config.Default().Node.Listen {
		t.Errorf("outside the image, PORT changed the listeners: %+v", cfg.Node)
	}
}

func TestVariableThatTheFileUsesIsKnown(t *testing.T) {
	t.Parallel()
	example := fencedBlocks(read(t, "../../docs/deploy/secrets.md"), "yaml")[0]
	example = strings.Replace(example, "${file:/run/secrets/root}", "${INNKEEPER_SECRET}", 1)
	for _, name := range []string{"INNKEEPER_SECRET", "INNKEEPER_APP_SECRET"} {
		path := file(t, strings.Replace(example, "INNKEEPER_SECRET", name, 1))
		cfg, _ := serveConfig(t, []string{name + "=chosen", "BACKEND=example.com", "TOKEN=t"}, "--config", path)
		if len(cfg.Apps) != 1 || cfg.Apps[0].Keys[0].Key != "demo.root:chosen" {
			t.Errorf("%s: %+v", name, cfg.Apps)
		}
	}
}

// checklistViolations returns the numbers of the items in docs/deploy/security.md that a file violates. Item 4 concerns clients only.
func checklistViolations(text string, cfg config.Config) (items []string) {
	private := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return net.ParseIP(host).IsLoopback() || net.ParseIP(host).IsPrivate()
	}
	n, app := cfg.Node, cfg.Apps[0]
	_, keySecret, _ := strings.Cut(app.Keys[0].Key, ":")
	secrets, signed := slices.Concat(cfg.Cluster.Secrets, cfg.Admin.Tokens, []string{keySecret}), true
	for _, rule := range app.Rules {
		secrets, signed = append(secrets, rule.Target.Secrets...), signed && len(rule.Target.Secrets) > 0
	}
	if app.Pusher != nil {
		secrets = append(secrets, app.Pusher.Secret)
	}
	if c := app.Centrifugo; c != nil {
		token := c["client"].(map[string]any)["token"].(map[string]any)
		secrets = append(secrets, c["http_api"].(map[string]any)["key"].(string), token["hmac_secret_key"].(string))
	}
	for item, passes := range map[string]bool{
		"1": n.TLS.Enabled() || len(n.TrustedProxies) > 0 && private(n.Listen),
		"2": len(cfg.Cluster.Secrets) > 0 && private(n.ClusterListen) && private(n.GossipListen),
		"3": len(cfg.Admin.Tokens) > 0 && cfg.Admin.Anonymous != "viewer" && private(n.AdminListen),
		"5": signed,
		"6": !slices.ContainsFunc(secrets, func(secret string) bool { return len(secret) < 32 || strings.Contains(text, secret) }),
	} {
		if !passes {
			items = append(items, item)
		}
	}
	slices.Sort(items)
	return items
}

func TestConfigInitPassesTheSecurityChecklist(t *testing.T) {
	checklist, _, _ := strings.Cut(read(t, "../../docs/deploy/security.md"), "## Cluster authentication")
	if n := len(regexp.MustCompile(`(?m)^\d+\. `).FindAllString(checklist, -1)); n != 6 {
		t.Errorf("the checklist has %d items; update checklistViolations", n)
	}
	manual := read(t, "../../docs/start.md") + read(t, "../../docs/reference/cli.md")
	commands := regexp.MustCompile(`(?m)^innkeeper (config init --.*)$`).FindAllStringSubmatch(manual, -1)
	if len(commands) < 4 {
		t.Fatalf("the manual has only these examples: %q", commands)
	}
	for _, command := range commands {
		inDirectoryWith(t)
		out := begin(t, nil, nil, strings.Fields(command[1])...).done()
		cfg, warnings, err := config.LoadWarned("innkeeper.yaml", []string{"NODE_ADDRESS=10.0.0.2"}, nil)
		if err != nil || len(warnings) > 0 {
			t.Fatalf("%s: %v %v", command[0], err, warnings)
		}
		if items := checklistViolations(read(t, "innkeeper.yaml"), cfg); len(items) > 0 || cfg.StateEvents.LossGrace != 75*time.Second {
			t.Errorf("%s violates the items %v, with loss_grace %v", command[0], items, cfg.StateEvents.LossGrace)
		}
		app := cfg.Apps[0]
		for word, has := range map[string]bool{"pusher": app.Pusher != nil, "centrifugo": app.Centrifugo != nil, "--webhook": len(app.Rules) == 1, "--host": len(cfg.Node.Join) == 3} {
			if has != strings.Contains(command[1], word) {
				t.Errorf("%s: %s is configured: %v", command[0], word, has)
			}
		}
		if info, err := os.Stat("secrets/root"); err != nil || info.Mode().Perm() != 0o600 || strings.Contains(out, cfg.Admin.Tokens[0]) {
			t.Errorf("%s: the secrets are not private: %v %v\n%s", command[0], info, err, out)
		}
	}
}

func TestChecklistFindsAnOpenConfiguration(t *testing.T) {
	t.Parallel()
	const text = `{node: {listen: "0.0.0.0:8080"}, apps: [{id: a, keys: [{key: "a.b:c"}], rules: [{id: r, source: channel.state, target: {url: "http://example.com"}}]}]}`
	cfg, err := config.Load(file(t, text), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if items := strings.Join(checklistViolations(text, cfg), ""); items != "12356" {
		t.Errorf("found the items %s", items)
	}
}

func TestConfigInitLeavesNothingAfterAnError(t *testing.T) {
	inDirectoryWith(t, "taken.yaml", "mine")
	for args, want := range map[string]string{
		"taken.yaml": "already exists", "--webhook example.com": "example.com", "--host a,b": "two nodes", "--host a:1": "without a port",
		"--proxy 10.0.0.9": "needs --host", "--host 10.0.0.1 --proxy nginx": "nginx", "--protocol mqtt": "must be one of",
		"--protocol centrifugo --origin example.com": "matches no page", "--protocol centrifugo --origin https://example.com/": "matches no page",
	} {
		s := start(t, nil, nil, strings.Fields("config init "+args)...)
		code := s.exit()
		left, _ := os.ReadDir(".")
		if code == 0 || !strings.Contains(s.err.String(), want) || len(left) != 1 || read(t, "taken.yaml") != "mine" {
			t.Errorf("%s: exit code %d, files %v: %s", args, code, left, s.err.String())
		}
	}
}

func TestConfigExampleWithItsCommentedLines(t *testing.T) {
	t.Parallel()
	commented := regexp.MustCompile(`(?m)^  # ( *(- )?(cluster_listen|gossip_listen|join|bootstrap_expect|rules|id|source|target):)`)
	cfg, err := config.Load(file(t, commented.ReplaceAllString(begin(t, nil, nil, "config", "example").done(), "  $1")), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(cfg.Node.Join) != 3 || len(cfg.Cluster.Secrets) != 1 || len(cfg.Apps[0].Rules[0].Target.Secrets) != 1 || cfg.StateEvents.LossGrace != 75*time.Second {
		t.Errorf("got %+v", cfg)
	}
}
