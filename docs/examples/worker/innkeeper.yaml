# One node for the example. The workers create their group, so it needs no configuration besides their key.
node:
  data_dir: ${DATA}
  listen: ${LISTEN}
  admin_listen: ${ADMIN}
  cluster_listen: 127.0.0.1:0
  gossip_listen: 127.0.0.1:0
apps:
- id: demo
  keys:
  - {key: "demo.root:secret"}
  - {key: "demo.worker:secret", capability: {"clock:*": [work, publish]}}
state_events:
  vacated_delay: 2s     # 5s by default
log: {level: warn}
