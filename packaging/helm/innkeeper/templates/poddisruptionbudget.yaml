{{- if .Values.podDisruptionBudget.enabled }}
{{- /* A variable overrides the file. A value that only the pod can resolve counts as 0, which gives the strictest budget. */}}
{{- $messageReplicas := dig "replicas" 1 (.Values.config.channels | default dict) }}
{{- range .Values.env }}
{{- if eq .name "INNKEEPER_CHANNELS_REPLICAS" }}
{{- $messageReplicas = .value }}
{{- end }}
{{- end }}
{{- $keepsQuorum := min 2 (div (sub .Values.replicas 1) 2) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "innkeeper.fullname" . | quote }}
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
spec:
  # Evictions must leave a quorum of the at most five voters, and one copy of every message. With ephemeral disks, a pod's successor must
  # get the data before the next pod stops. One eviction is always allowed, because machines could otherwise never be drained.
  maxUnavailable: {{ .Values.persistence.enabled | ternary (max 1 (min $keepsQuorum (int $messageReplicas))) 1 }}
  selector:
    matchLabels: {{- include "innkeeper.selector" . | nindent 6 }}
{{- end }}
