{{- range $ordinal := .Values.maintenance }}
{{- if not $.Values.persistence.enabled }}
{{- fail "maintenance opens the volumes of nodes, which need persistence.enabled; remove maintenance" }}
{{- end }}
{{- $pod := printf "%s-%d" (include "innkeeper.fullname" $) (int $ordinal) }}
{{- $node := (include (print $.Template.BasePath "/statefulset.yaml") $ | fromYaml).spec.template.spec }}
---
# Mounts the volume of a stopped node, for commands such as innkeeper repair. No Service selects it.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "innkeeper.fullname" $ }}-maintenance-{{ int $ordinal }}
  labels: {{- mustMergeOverwrite (deepCopy $.Values.podLabels) (dict "app.kubernetes.io/name" "innkeeper-maintenance" "app.kubernetes.io/instance" $.Release.Name) | toYaml | nindent 4 }}
spec:
  {{- omit $node "containers" "volumes" "affinity" "topologySpreadConstraints" "terminationGracePeriodSeconds" | toYaml | nindent 2 }}
  {{- if lt (int $ordinal) (int $.Values.replicas) }}
  affinity:                       # the node's pod holds the volume, which only one machine can mount
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {statefulset.kubernetes.io/pod-name: {{ $pod | quote }}}
  {{- end }}
  containers:
  - name: maintenance
    {{- pick (first $node.containers) "image" "imagePullPolicy" "securityContext" "resources" | toYaml | nindent 4 }}
    args: [idle]
    volumeMounts:
    - {name: data, mountPath: /data}
  volumes:
  - name: data
    persistentVolumeClaim: {claimName: data-{{ $pod }}}
{{- end }}
