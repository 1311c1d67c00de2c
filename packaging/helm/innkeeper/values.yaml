# Number of nodes: 1 for testing, 3 to tolerate one failure, 5 to tolerate two.
replicas: 3

image:
  repository: innkeeper
  tag: ""                       # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []            # [{name: registry}]

# Settings of innkeeper.yaml. The chart sets the addresses and the data directory itself.
config:
  apps:
  - id: main
    keys:
    - key: main.root:${file:/run/secrets/innkeeper/root-secret}
      capability: {"[*]*": ["*"]}
  admin:
    tokens: ["${file:/run/secrets/innkeeper/admin-token}"]
  cluster:
    secrets: ["${file:/run/secrets/innkeeper/cluster-secret}"]   # authenticates nodes and encrypts their traffic

# The content of a Centrifugo config.json. It adds the app "centrifugo". The chart's addresses and config take precedence.
centrifugoConfig: {}

# The configuration reads secrets as ${file:/run/secrets/innkeeper/NAME}. root-secret, admin-token and cluster-secret are generated
# when the chart is installed, and kept by upgrades.
secrets: {}                     # additional secrets, or your own values for these three, as NAME: text
existingSecret: ""              # your own Secret with all entries, to use instead of the chart's

# With enabled: false, a node loses its data when its pod is deleted. The cluster survives this as long as a quorum remains.
persistence:
  enabled: true
  size: 8Gi
  storageClass: ""              # the cluster's default

resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 2Gi}         # no CPU limit: a throttled node can lose its lease

# Gateway nodes hold the client connections in place of the nodes above, and scale without moving data.
gateways:
  enabled: false
  replicas: 2                   # with autoscaling, the minimum
  autoscaling:
    enabled: true
    maxReplicas: 20
    metrics: []                 # default: 60% of the CPU request and 50% of the memory request
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  region: ""                    # node.region of gateway pods; default: regionLabel or config.node.region
  affinity: {}
  nodeSelector: {}              # default: nodeSelector below
  tolerations: []               # default: tolerations below

# A pod that writes verified backups to a volume of its own, which remains when the release is uninstalled.
backup:
  enabled: false
  every: 24h
  keep: 7
  size: 64Gi                    # for keep + 1 archives
  storageClass: ""
  existingClaim: ""             # your own PersistentVolumeClaim, to use instead
  admin: ""                     # default: the admin Service; with admin_tls, a URL with a name from the certificate
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 2Gi}
  sidecars: []                  # containers that copy the archives from /backups to another place

# Numbers of stopped nodes, such as [0, 2]. Each gets a pod with its volume, in which innkeeper repair and recover can run.
maintenance: []

# Where clients connect.
service:
  type: ClusterIP               # NodePort or LoadBalancer
  port: 8080
  annotations: {}

ingress:
  enabled: false
  className: ""
  hosts: []                     # [innkeeper.example.com]
  tls: []                       # [{secretName: innkeeper-tls, hosts: [innkeeper.example.com]}]
  # For ingress-nginx; other controllers ignore these.
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: "90"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "90"
    nginx.ingress.kubernetes.io/proxy-body-size: 16m
    nginx.ingress.kubernetes.io/proxy-next-upstream: error timeout http_503

# A Gateway API route to the client port, as an alternative to the Ingress.
httpRoute:
  enabled: false
  parentRefs: []                # [{name: public, namespace: gateways, sectionName: https}]
  hostnames: []                 # [innkeeper.example.com]
  annotations: {}
  requestTimeout: 0s            # 0s disables it, which event streams need; "" for a Gateway without route timeouts

# Scraping by the Prometheus operator.
serviceMonitor:
  enabled: false
  # "active" omits the series of idle, healthy customers. "all" includes them.
  apps: active
  interval: 15s
  labels: {}                    # {release: prometheus}
  tlsConfig: {insecureSkipVerify: true}   # used with config.node.admin_tls; metrics hold no secrets

networkPolicy:
  enabled: false
  clientsFrom: []               # peers that may connect as clients; all when empty
  backendsFrom: []              # peers that may use the separate API ports of centrifugoConfig; this namespace when empty
  adminFrom: []                 # peers that may use the admin API, such as Prometheus; the nodes are always allowed

podDisruptionBudget:
  enabled: true

# soft prefers a separate machine for each node, hard requires it, and off disables the rule.
antiAffinity: soft
topologySpreadConstraints:      # labelSelector is added where it is missing
- maxSkew: 1
  topologyKey: topology.kubernetes.io/zone
  whenUnsatisfiable: ScheduleAnyway
zoneLabel: topology.kubernetes.io/zone   # pod label that sets node.zone; Kubernetes 1.35 and later add it
regionLabel: ""                 # pod label that sets node.region, such as topology.kubernetes.io/region
affinity: {}                    # replaces antiAffinity
nodeSelector: {}
tolerations: []
priorityClassName: ""

# Parallel starts all nodes simultaneously, and OrderedReady starts one at a time. This cannot be changed after installation.
podManagementPolicy: Parallel
terminationGracePeriodSeconds: null   # derived from config.node.drain_timeout and drain_spread

env: []                         # more environment variables, for ${NAME} in the configuration
volumes: []
volumeMounts: []
podAnnotations: {}
podLabels: {}
serviceAccountName: ""          # the pods use no Kubernetes API
fullnameOverride: ""            # name of all objects; defaults to the release name, plus "innkeeper" if it does not contain that
