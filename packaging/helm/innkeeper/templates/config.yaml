# A Secret, since rules and keys may contain secrets.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "innkeeper.fullname" . }}-config
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
stringData: {{- dict "innkeeper.yaml" (include "innkeeper.config" .) | toYaml | nindent 2 }}
  {{- with .Values.centrifugoConfig }}
  {{- dict "centrifugo.json" (toJson .) | toYaml | nindent 2 }}
  {{- end }}
