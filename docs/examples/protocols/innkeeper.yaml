# One node with an app for each example. Both send their state events to the example's backend.
node:
  data_dir: ${DATA}
  listen: ${LISTEN}
  admin_listen: ${ADMIN}
  cluster_listen: 127.0.0.1:0
  gossip_listen: 127.0.0.1:0
apps:
- id: with-pusher
  pusher:
    app_id: "1"
    key: demo
    secret: secret
    webhooks:
    - url: ${BACKEND}/pusher
- id: with-centrifugo
  centrifugo:
    http_api: {key: secret}
    client:
      token: {hmac_secret_key: secret}
    channel:
      namespaces:
      - {name: clock, allow_subscribe_for_client: true}
  rules:
  - id: state
    source: channel.state
    target:
      url: ${BACKEND}/centrifugo
      format: centrifugo
state_events:
  vacated_delay: 1s     # 5s by default
log: {level: warn}
