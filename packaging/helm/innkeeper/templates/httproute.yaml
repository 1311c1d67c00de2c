{{- if .Values.httpRoute.enabled }}
{{- if not .Values.httpRoute.parentRefs }}
{{- fail "httpRoute.parentRefs is empty, so no Gateway would serve the route; name one, such as [{name: public, namespace: gateways}]" }}
{{- end }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ include "innkeeper.fullname" . | quote }}
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
  {{- with .Values.httpRoute.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  parentRefs: {{- toYaml .Values.httpRoute.parentRefs | nindent 2 }}
  {{- with .Values.httpRoute.hostnames }}
  hostnames: {{- toYaml . | nindent 2 }}
  {{- end }}
  rules:
  - matches:
    - path: {type: PathPrefix, value: /}
    backendRefs:
    - {name: {{ include "innkeeper.fullname" . | quote }}, port: {{ .Values.service.port }}}
    {{- with .Values.httpRoute.requestTimeout }}
    timeouts: {request: {{ . | quote }}}
    {{- end }}
{{- end }}
