# Single-node configuration of the container image. To change it, mount a file at /etc/innkeeper/innkeeper.yaml, or set variables such as
# INNKEEPER_APP_PUSHER_KEY (docs/deploy/platforms.md). Every setting is described in docs/innkeeper.yaml.

node:
  data_dir: /data/node
  listen: 0.0.0.0:8080            # clients
  auto_configure: true            # also serve $PORT, and use the settings of a replaced Centrifugo or soketi container
  admin_listen: 127.0.0.1:8180    # dashboard, metrics and the innkeeper command; reachable only inside the container
  cluster_listen: 127.0.0.1:7900  # other nodes
  gossip_listen: 127.0.0.1:7910

apps:
- id: main
  keys:
  # The secret is generated on the first start. To print the key, run: innkeeper config keys
  - {key: "main.root:${generated:/data/root.secret}", capability: {"[*]*": ["*"]}}
