package cli

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"

	"innkeeper/cluster/secure"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/docs"
)

type exampleCmd struct {
	All bool `help:"Print an annotated file with every setting."`
}

func (exampleCmd) Help() string {
	return `The file contains a new API key with a random secret and can be used without changes. For production, use "innkeeper config init".

Examples:
  (umask 077; innkeeper config example > innkeeper.yaml)
  innkeeper serve --config innkeeper.yaml
  innkeeper config example --all | less`
}

// firstFile is a configuration to begin with. Its arguments are the secrets of the cluster, the key and the rule.
const firstFile = `# Innkeeper configuration. Start a node with: innkeeper serve --config innkeeper.yaml
# To list every setting, run: innkeeper config example --all

node:
  data_dir: ./data
  listen: 127.0.0.1:8080         # client listener; use 0.0.0.0:8080 for remote clients
  admin_listen: 127.0.0.1:8180   # dashboard, metrics, health
  # tls: {cert_file: server.crt, key_file: server.key}

  # For a three-node cluster, copy this file to each machine, and add these lines with that machine's address.
  # cluster_listen: 10.0.0.1:7900
  # gossip_listen: 10.0.0.1:7910
  # join: ["10.0.0.1:7910", "10.0.0.2:7910", "10.0.0.3:7910"]
  # bootstrap_expect: 3

cluster:
  secrets: ["%s"]  # the same on all nodes

apps:
- id: main
  keys:
  - key: "main.root:%s"
    capability: {"[*]*": ["*"]}  # full access; never give this key to a browser
  # rules:
  # - id: state                  # sends occupied and vacated events to your backend
  #   source: channel.state
  #   target: {url: "http://127.0.0.1:9000/events", secrets: ["%s"]}
`

// Run prints the file.
func (c exampleCmd) Run(env terminal.Env) error {
	text := docs.Configuration
	if !c.All {
		text = fmt.Sprintf(firstFile, secure.NewSecret(), secure.NewSecret(), newSigningSecret())
	}
	_, err := io.WriteString(env.Stdout, text)
	return err
}

// newSigningSecret returns a secret for Standard Webhooks signatures.
func newSigningSecret() string {
	key := make([]byte, 24)
	rand.Read(key) // never fails
	return "whsec_" + base64.StdEncoding.EncodeToString(key)
}
