# One node for the example. Its rule sends occupied and vacated events of channels that begin with "clock:" to the receiver.
node:
  data_dir: ${DATA}
  listen: ${LISTEN}
  admin_listen: ${ADMIN}
  cluster_listen: 127.0.0.1:0
  gossip_listen: 127.0.0.1:0
apps:
- id: demo
  keys:
  - {key: "demo.root:secret", capability: {"[*]*": ["*"]}}
  rules:
  - id: workers
    source: channel.state
    channels: "^clock:"
    target:
      url: ${RECEIVER}
      secrets: ["${WEBHOOK_SECRET}"]
state_events:
  vacated_delay: 2s     # 5s by default
log: {level: warn}
