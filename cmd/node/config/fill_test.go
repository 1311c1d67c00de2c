package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// secretFile writes a file as Docker and Kubernetes mount secrets.
func secretFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o400); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReferencesAreReplaced(t *testing.T) {
	secret := secretFile(t, "from-a-file\r\n")
	tokens := secretFile(t, "a-token-that-is-long\nanother-long-token-x\n")
	environ := []string{
		"ROOT_SECRET=geheim", "IP=10.0.0.7", "PARTS=64", "GRACE=7s", "PEERS=10.0.0.1:7910,10.0.0.2:7910", "TRUST=false", "TENANT=acme", "DIR=" + filepath.Dir(secret),
		"NUMERIC=123", "ODD=a: [b] ${IP}", "EMPTY=",
	}
	cfg, err := Load(write(t, `
node: {admin_listen: "${IP}:8180", join: "${PEERS}"}
cluster: {partitions: "${PARTS}", trust_refused: "${TRUST}"}
state_events: {restart_grace: "${GRACE}"}
admin: {tokens: "${file:`+tokens+`}"}
apps:
- id: demo
  account: ${NUMERIC}
  keys:
  - {key: "demo.root:${ROOT_SECRET}", capability: {"${TENANT}:*": [subscribe]}}
  - key: demo.file:${file:`+secret+`}
  - {key: "demo.credential:${file:${DIR}/secret}"}
  - {key: "demo.old:$ecret$$x${-$}$1{a}$"}
  - {key: "demo.plain:$${ROOT_SECRET}"}
  rules:
  - {id: r, source: channel.state, channels: "^a$", target: {url: "http://a/", headers: {X: "${ODD}", Y: "a${EMPTY}b", Z: "$$${IP}", 7: "${IP}"}}}
`), environ, nil)
	if err != nil {
		t.Fatal(err)
	}
	app := cfg.Apps[0]
	for _, c := range []struct {
		name      string
		got, want any
	}{
		{"part of a text", cfg.Node.AdminListen, "10.0.0.7:8180"},
		{"list", cfg.Node.Join, []string{"10.0.0.1:7910", "10.0.0.2:7910"}},
		{"number", cfg.Cluster.Partitions, 64},
		{"switch", *cfg.Cluster.TrustRefused, false},
		{"duration", cfg.StateEvents.RestartGrace, 7 * time.Second},
		{"digits as text", app.Account, "123"},
		{"secret", app.Keys[0].Key, "demo.root:geheim"},
		{"name in a map", app.Keys[0].Capability, map[string][]string{"acme:*": {"subscribe"}}},
		{"file, without its last line break", app.Keys[1].Key, "demo.file:from-a-file"},
		{"a line of a file each", cfg.Admin.Tokens, []string{"a-token-that-is-long", "another-long-token-x"}},
		{"file in a directory that a variable names", app.Keys[2].Key, "demo.credential:from-a-file"},
		{"other dollars", app.Keys[3].Key, "demo.old:$ecret$$x${-$}$1{a}$"},
		{"escaped", app.Keys[4].Key, "demo.plain:${ROOT_SECRET}"},
		{"pattern", app.Rules[0].Channels, "^a$"},
		{"values are neither YAML nor searched again", app.Rules[0].Target.Headers["X"], "a: [b] ${IP}"},
		{"empty", app.Rules[0].Target.Headers["Y"], "ab"},
		{"beside a key that is a number", app.Rules[0].Target.Headers["7"], "10.0.0.7"},
		{"escaped behind a dollar", app.Rules[0].Target.Headers["Z"], "$${IP}"},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, c.got, c.want)
		}
	}
}

// TestReferencesThatFail: the error says file, line, key and remedy, and nothing is said twice.
func TestReferencesThatFail(t *testing.T) {
	locked := secretFile(t, "geheim")
	if err := os.Chmod(locked, 0); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		text string
		want []string
	}{
		"unset": {"apps:\n- id: demo\n  keys:\n  - key: demo.a:b\n  - key: demo.root:${NO_SECRET}\n",
			[]string{"n1.yaml: apps[0].keys[1].key: line 5: the variable NO_SECRET is not set; set it", "write $${NO_SECRET} for"}},
		"secret in the wrong place": {"apps: [{id: demo, keys: [{key: 'demo.a:b', revocable_tokens: '${SECRET}'}]}]", []string{"keys[0].revocable_tokens: the substituted value is not a valid true|false"}},
		"unset number":              {"cluster:\n  partitions: ${N}" + app, []string{"cluster.partitions: line 2: the variable N"}},
		"unset in a name":           {"apps:\n- {id: demo, keys: [{key: 'demo.root:s', capability: {\n  '${N}:*': ['*']}}]}", []string{"capability[${N}:*]: line 3: the variable N"}},
		"no such file":              {"admin: {tokens: ['${file:/no/such}']}" + app, []string{"admin.tokens[0]: line 1: there is no file /no/such; check the path"}},
		"no path":                   {"admin: {tokens: ['${file:}']}" + app, []string{"admin.tokens[0]: line 1: the path of the file is empty"}},
		"no number":                 {"cluster: {partitions: 'x${SET}'}" + app, []string{`cluster.partitions: "x1" is not a whole number`}},
		"key twice":                 {"node: {listen: 'a:1', '${LISTEN}': 'a:2'}" + app, []string{`node.listen: line 1: `, "duplicate key"}},
		"default, as in shells":     {"node: {data_dir: '${DATA_DIR:-/var/lib/innkeeper}'}" + app, []string{"node.data_dir: uses unsupported syntax in ${…}", "write ${NAME}, or $${ for"}},
		"error, as in shells":       {"cluster: {secrets: ['${CLUSTER_SECRET:?is-not-set-here}']}" + app, []string{"cluster.secrets[0]: uses unsupported syntax in ${…}"}},
		"default beside a variable": {"node: {listen: '${HOST:-localhost}:8${SET}'}" + app, []string{"node.listen: uses unsupported syntax in ${…}"}},
		"locked":                    {"admin: {tokens: ['${file:" + locked + "}']}" + app, []string{locked + " is not readable by this user; check its owner and mode"}},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "locked" && os.Getuid() == 0 {
				t.Skip("root may read everything")
			}
			_, err := Load(write(t, c.text), []string{"SET=1", "LISTEN=listen", "SECRET=geheim"}, nil)
			if e, ok := err.(*Error); !ok || len(e.Problems) != 1 {
				t.Fatalf("want one problem, got %v", err)
			}
			if strings.Contains(err.Error(), "geheim") {
				t.Errorf("the error gives a secret away: %v", err)
			}
			for _, part := range c.want {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("%q is missing in: %v", part, err)
				}
			}
		})
	}
	if _, err := Load(write(t, "node: {listen: '${NONE}'}"+app), []string{"INNKEEPER_NODE_LISTEN=127.0.0.1:1"}, nil); err != nil {
		t.Errorf("overridden by a variable: %v", err)
	}
}

func TestUnsupportedReferencesInAppsAndTokens(t *testing.T) {
	_, err := Load(write(t, `
apps:
- id: demo
  keys: [{key: "demo.root:$${NAME-x}", capability: {"${TENANT:-acme}:*": [subscribe]}}]
  rules: [{id: r, source: channel.state, target: {url: "http://a/", headers: {Authorization: "Bearer ${env:TOKEN}"}}}]
admin: {tokens: ["${ADMIN_TOKEN:-}"]}
`), nil, nil)
	refused := []string{"apps[0].keys[0].capability[${TENANT:-acme}:*]", "apps[0].rules[0].target.headers[Authorization]", "admin.tokens[0]"}
	for _, path := range refused {
		if err == nil || !strings.Contains(err.Error(), path) || strings.Count(err.Error(), "unsupported syntax") != len(refused) {
			t.Errorf("got %v, want a refusal of %s", err, path)
		}
	}
}

func TestLineOfMergedValues(t *testing.T) {
	_, err := Load(write(t, "apps:\n- id: demo\n  keys:\n  - &a\n    key: demo.a:${NONE}\n  - {<<: *a, revocable_tokens: true}\n"), nil, nil)
	if err == nil || strings.Count(err.Error(), "line 5: the variable NONE") != 2 {
		t.Errorf("got %v", err)
	}
}

func TestVariablesThatNameFiles(t *testing.T) {
	path, tokens := write(t, app), secretFile(t, "a-token-that-is-long\n")
	cfg, err := Load(path, []string{"INNKEEPER_ADMIN_TOKENS_FILE=" + tokens, "INNKEEPER_ADMIN_TOKEN_FILE=/of/the/operator"}, nil)
	if err != nil || !reflect.DeepEqual(cfg.Admin.Tokens, []string{"a-token-that-is-long"}) {
		t.Errorf("got %q %v", cfg.Admin.Tokens, err)
	}
	for want, environ := range map[string][]string{
		"admin.tokens (variable INNKEEPER_ADMIN_TOKENS_FILE): there is no file /no/such":                                     {"INNKEEPER_ADMIN_TOKENS_FILE=/no/such"},
		"admin.tokens (variable INNKEEPER_ADMIN_TOKENS_FILE): is set by the variable INNKEEPER_ADMIN_TOKENS as well; remove": {"INNKEEPER_ADMIN_TOKENS=a-token-that-is-long", "INNKEEPER_ADMIN_TOKENS_FILE=" + tokens},
		"INNKEEPER_ADMIN_TOKNS_FILE: unknown variable; the nearest known one is INNKEEPER_ADMIN_TOKENS":                      {"INNKEEPER_ADMIN_TOKNS_FILE=" + tokens},
	} {
		if _, err := Load(path, environ, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestHomeDirectory(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(t.TempDir())
	if err := os.WriteFile(filepath.Join(home, "token"), []byte("a-token-that-is-long"), 0o600); err != nil {
		t.Fatal(err)
	}
	text := "node: {data_dir: ~/data}\nadmin: {tokens: ['${file:~/token}']}" + app
	if cfg := load(t, text); cfg.Node.DataDir != filepath.Join(home, "data") || cfg.Admin.Tokens[0] != "a-token-that-is-long" {
		t.Errorf("got %s %q", cfg.Node.DataDir, cfg.Admin.Tokens)
	}
	if err := os.WriteFile(filepath.Join(home, "n.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load("~/n.yaml", nil, nil); err != nil {
		t.Error(err)
	}
	if err := os.MkdirAll("~/data", 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(write(t, text), nil, nil); err == nil || !strings.Contains(err.Error(), "write ./~/data") {
		t.Errorf("with a directory called ~: %v", err)
	}
	if cfg := load(t, "node: {data_dir: ./~/data}"+app); cfg.Node.DataDir != "./~/data" {
		t.Errorf("the remedy leads to %s", cfg.Node.DataDir)
	}
}

func TestVariablesOfContainerPlatforms(t *testing.T) {
	path := write(t, app)
	for _, service := range []string{"INNKEEPER", "INNKEEPER_ADMIN", "INNKEEPER_METRICS", "INNKEEPER_WS", "INNKEEPER_NODE", "INNKEEPER_LOG_2"} {
		environ := []string{
			service + "_SERVICE_HOST=10.96.0.7", service + "_SERVICE_PORT=8180", service + "_SERVICE_PORT_HTTP_ADMIN=8180",
			service + "_PORT=tcp://10.96.0.7:8180", service + "_PORT_8180_TCP=tcp://10.96.0.7:8180", service + "_PORT_8180_TCP_PROTO=tcp",
			service + "_PORT_8180_TCP_PORT=8180", service + "_PORT_8180_TCP_ADDR=fd00::7", service + "_PORT_7910_UDP=udp://[fd00::7]:7910",
		}
		if _, err := Load(path, environ, nil); err != nil {
			t.Errorf("%s: %v", service, err)
		}
	}
	for _, slip := range []string{"INNKEEPER_ADMIN_PORT=8180", "INNKEEPER_NODE_LISTEN_PORT=8080", "INNKEEPER_ADMIN_SERVICE_HOST=yes please", "INNKEEPER_NODE_LISTN=tcp://10.0.0.1:80"} {
		if _, err := Load(path, []string{slip}, nil); err == nil || !strings.Contains(err.Error(), "unknown variable") {
			t.Errorf("%s: got %v", slip, err)
		}
	}
}

// TestFilesWithAByteOrderMark: the mark is no part of a secret, and hides no key.
func TestFilesWithAByteOrderMark(t *testing.T) {
	issuer, err := os.ReadFile("testdata/issuer.pem")
	if err != nil {
		t.Fatal(err)
	}
	cfg := load(t, `
apps:
- id: demo
  keys: [{key: "demo.root:${file:`+secretFile(t, "\ufeffgeheim\r\n")+`}"}, {key: "demo.wide:${file:`+secretFile(t, "\xff\xfeg\x00h\x00")+`}"}]
  issuers: [{issuer: backend, audience: chat, key: root, keys_file: `+secretFile(t, "\ufeff"+string(issuer))+`}]
`)
	if got := []string{cfg.Apps[0].Keys[0].Key, cfg.Apps[0].Keys[1].Key}; !reflect.DeepEqual(got, []string{"demo.root:geheim", "demo.wide:gh"}) {
		t.Errorf("got %q", got)
	}
}
