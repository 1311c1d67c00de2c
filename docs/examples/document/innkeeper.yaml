# Single node for the example. Stored messages keep each edit until a process has saved it, even if all nodes restart.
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
  - {key: "demo.documents:secret", capability: {"doc:*": [work, subscribe, publish, history]}}
  namespaces:
  - {id: doc, persist: 24h, vacated_delay: 1s}
log: {level: warn}
