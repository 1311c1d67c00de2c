{{- /* With --reuse-values, a release of an older chart has no such values. */}}
{{- if (.Values.backup).enabled }}
{{- $name := printf "%s-backup" (include "innkeeper.fullname" .) }}
{{- $node := (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec.template.spec }}
{{- $admin := printf "%s://%s-admin:8180" (include "innkeeper.scheme" (list . "admin_tls")) (include "innkeeper.fullname" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "innkeeper.labels" . | nindent 4 }}
spec:
  replicas: {{ min 1 .Values.replicas }}   # without nodes, the volume is free for a restore
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "innkeeper.backupSelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- mustMergeOverwrite (deepCopy .Values.podLabels) (include "innkeeper.backupSelector" . | fromYaml) | toYaml | nindent 8 }}
    spec:
      {{- omit $node "containers" "volumes" "affinity" "topologySpreadConstraints" "terminationGracePeriodSeconds" | toYaml | nindent 6 }}
      containers:
      - name: backup
        {{- pick (first $node.containers) "image" "imagePullPolicy" "securityContext" | toYaml | nindent 8 }}
        args: [backup, /backups, --every, {{ .Values.backup.every | quote }}, --keep, {{ .Values.backup.keep | int | quote }}]
        env:
        - {name: INNKEEPER_ADMIN, value: {{ .Values.backup.admin | default $admin | quote }}}
        - {name: INNKEEPER_ADMIN_TOKEN_FILE, value: /run/secrets/innkeeper/admin-token}
        {{- range .Values.env }}
        {{- if has .name (list "INNKEEPER_CA_FILE" "INNKEEPER_CLIENT_CERT" "INNKEEPER_CLIENT_KEY") }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        resources: {{- toYaml .Values.backup.resources | nindent 10 }}
        volumeMounts:
        - {name: backups, mountPath: /backups}
        - {name: secrets, mountPath: /run/secrets/innkeeper, readOnly: true}
        {{- with .Values.volumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- range .Values.backup.sidecars }}
      {{- $mounts := append (.volumeMounts | default list) (dict "name" "backups" "mountPath" "/backups" "readOnly" true) }}
      {{- $defaults := pick (first $node.containers) "securityContext" | deepCopy }}
      {{- list (mustMergeOverwrite $defaults . (dict "volumeMounts" $mounts)) | toYaml | nindent 6 }}
      {{- end }}
      volumes:
      - name: backups
        persistentVolumeClaim: {claimName: {{ .Values.backup.existingClaim | default $name | quote }}}
      - name: secrets
        secret: {secretName: {{ include "innkeeper.secretName" . | quote }}, defaultMode: 0440}
      {{- with .Values.volumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- if not .Values.backup.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  # It lacks the instance label, by which operators delete the volumes of the nodes before a restore.
  labels: {app.kubernetes.io/name: innkeeper-backup}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources: {requests: {storage: {{ .Values.backup.size | quote }}}}
{{- end }}
{{- end }}
