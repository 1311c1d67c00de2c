{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "innkeeper.fullname" . | quote }}
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
spec:
  podSelector: {{- include "innkeeper.allPods" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {port: client}
    {{- with .Values.networkPolicy.clientsFrom }}
    from: {{- toYaml . | nindent 4 }}
    {{- end }}
  - ports:
    - {port: cluster}
    - {port: gossip}
    - {port: gossip-udp, protocol: UDP}
    - {port: admin}               # commands ask the node that leads
    from:
    - podSelector: {{- include "innkeeper.allPods" . | nindent 8 }}
  {{- with include "innkeeper.centrifugoPorts" . | fromYaml }}
  - ports:
    {{- range $name, $_ := . }}
    - {port: {{ $name }}}
    {{- end }}
    from: {{- toYaml ($.Values.networkPolicy.backendsFrom | default (list (dict "podSelector" dict))) | nindent 4 }}
  {{- end }}
  {{- if (.Values.backup).enabled }}
  - ports:
    - {port: admin}
    from:
    - podSelector:
        matchLabels: {{- include "innkeeper.backupSelector" . | nindent 10 }}
  {{- end }}
  {{- with .Values.networkPolicy.adminFrom }}
  - ports:
    - {port: admin}
    from: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
