# A single node that listens on localhost. Every setting is described in /usr/share/doc/innkeeper/innkeeper.yaml.
#
#   innkeeper config check /etc/innkeeper/innkeeper.yaml      checks this file
#   systemctl reload innkeeper                                applies apps, keys and rules
#   systemctl restart innkeeper                               applies all settings

node:
  data_dir: /var/lib/innkeeper
  listen: 127.0.0.1:8080          # clients; use 0.0.0.0:8080 for remote clients
  # tls: {cert_file: /etc/innkeeper/tls.crt, key_file: /etc/innkeeper/tls.key}   # https and wss for clients
  admin_listen: 127.0.0.1:8180    # dashboard, metrics and the innkeeper command; do not expose it publicly
  cluster_listen: 127.0.0.1:7900  # other nodes
  gossip_listen: 127.0.0.1:7910

# Nodes of a cluster share a secret. This one was generated when the package was installed; copy the file to all nodes.
# cluster:
#   secrets: ["${file:/etc/innkeeper/cluster.secret}"]

apps:
- id: main
  keys:
  # The secret was generated when the package was installed.
  - {key: "main.root:${file:/etc/innkeeper/root.secret}", capability: {"[*]*": ["*"]}}
