# Single node for the example. Responses are streamed as appends, which require mutable_messages.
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
  - {key: "demo.agent:secret", capability: {"answer:*": [work, subscribe, publish, history, message-update-any]}}
  namespaces:
  - {id: answer, mutable_messages: true, persist: 1h, vacated_delay: 3s}
log: {level: warn}
