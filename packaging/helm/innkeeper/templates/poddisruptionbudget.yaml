{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "innkeeper.fullname" . | quote }}
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
spec:
  # As many as leave a majority; with ephemeral disks one, whose successor has to get the data before the next one goes. Of one or two
  # nodes none could be spared, which would block machines from being drained for ever. A cluster has at most five voters, so the limit
  # is never above two.
  maxUnavailable: {{ .Values.persistence.enabled | ternary (min 2 (max 1 (div (sub .Values.replicas 1) 2))) 1 }}
  selector:
    matchLabels: {{- include "innkeeper.selector" . | nindent 6 }}
{{- end }}
