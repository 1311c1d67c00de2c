# Names of the nodes, for one another. They must resolve before a node is ready: a cluster's first nodes become ready together.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "innkeeper.nodes" . }}
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "innkeeper.selector" . | nindent 4 }}
  ports:
  - {name: cluster, port: 7900, targetPort: cluster}
  - {name: gossip, port: 7910, targetPort: gossip}
  - {name: gossip-udp, port: 7910, targetPort: gossip-udp, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "innkeeper.fullname" . | quote }}
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include (ternary "innkeeper.gatewaySelector" "innkeeper.selector" .Values.gateways.enabled) . | nindent 4 }}
  ports:
  - {name: http, port: {{ .Values.service.port }}, targetPort: client}
---
# Operators and Prometheus only.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "innkeeper.fullname" . }}-admin
  labels:
    {{- include "innkeeper.labels" . | nindent 4 }}
    app.kubernetes.io/component: admin
spec:
  type: ClusterIP
  selector: {{- include "innkeeper.selector" . | nindent 4 }}
  ports:
  - {name: admin, port: 8180, targetPort: admin}
{{- with include "innkeeper.centrifugoPorts" . | fromYaml }}
---
# Centrifugo's server API, for backends only.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "innkeeper.fullname" $ }}-api
  labels: {{- include "innkeeper.labels" $ | nindent 4 }}
spec:
  type: ClusterIP
  selector: {{- include "innkeeper.selector" $ | nindent 4 }}
  ports:
  {{- range $name, $port := . }}
  - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
  {{- end }}
{{- end }}
