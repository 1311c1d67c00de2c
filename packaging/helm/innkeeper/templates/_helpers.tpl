{{/*
Name of all objects. Services need names that begin with a letter and have no dots, unlike releases. It has 40 characters at most:
the nodes' addresses contain it twice, and may have 100.
*/}}
{{- define "innkeeper.fullname" -}}
{{- $release := .Release.Name | replace "." "-" -}}
{{- $name := $release -}}
{{- if .Values.fullnameOverride -}}
{{- $name = .Values.fullnameOverride -}}
{{- else if regexMatch "^[0-9]" $release -}}
{{- $name = printf "innkeeper-%s" $release -}}
{{- else if not (contains "innkeeper" $release) -}}
{{- $name = printf "%s-innkeeper" $release -}}
{{- end -}}
{{- if gt (len $name) 40 -}}
{{- $name = printf "%s-%s" ($name | trunc 31 | trimSuffix "-") ($name | sha256sum | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "innkeeper.nodes" -}}{{ include "innkeeper.fullname" . }}-nodes{{- end -}}

{{- define "innkeeper.selector" -}}
app.kubernetes.io/name: innkeeper
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Gateway pods have another name, because the StatefulSet's selector must not match them and cannot be changed. */}}
{{- define "innkeeper.gatewaySelector" -}}
app.kubernetes.io/name: innkeeper-gateway
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "innkeeper.backupSelector" -}}
app.kubernetes.io/name: innkeeper-backup
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* A label selector for core and gateway pods. */}}
{{- define "innkeeper.allPods" -}}
matchLabels: {app.kubernetes.io/instance: {{ .Release.Name | quote }}}
matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [innkeeper, innkeeper-gateway]}]
{{- end -}}

{{- define "innkeeper.labels" -}}
{{ include "innkeeper.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | trunc 63 | trimAll "-_." | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service | quote }}
helm.sh/chart: {{ printf "innkeeper-%s" .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." | quote }}
{{- end -}}

{{- define "innkeeper.secretName" -}}
{{- .Values.existingSecret | default (printf "%s-secrets" (include "innkeeper.fullname" .)) -}}
{{- end -}}

{{/* The text of innkeeper.yaml. Listening on ":PORT" serves IPv4 and IPv6; brackets are right around an address of either. */}}
{{- define "innkeeper.config" -}}
{{- $node := dict
  "data_dir" "/data/node"
  "listen" ":8080"
  "admin_listen" ":8180"
  "cluster_listen" ":7900"
  "gossip_listen" ":7910"
  "cluster_advertise" (printf "${POD_NAME}.%s:7900" (include "innkeeper.nodes" .))
  "gossip_advertise" "[${POD_IP}]:7910"
-}}
{{- if eq .Values.podManagementPolicy "OrderedReady" -}}
{{- $_ := set $node "ordered_start" true -}}
{{- end -}}
{{- $config := mustMergeOverwrite (deepCopy .Values.config) (dict "node" $node) -}}
{{- if include "innkeeper.scrapeToken" . -}}
{{- $scraper := dict "name" "innkeeper-servicemonitor" "role" "viewer" "token" "${file:/run/secrets/innkeeper/metrics-token}" -}}
{{- $_ := set $config.admin "access" (append ($config.admin.access | default list) $scraper) -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{/* Whether Prometheus needs a token, which the chart then provides. */}}
{{- define "innkeeper.scrapeToken" -}}
{{- if and .Values.serviceMonitor.enabled (eq (get (.Values.config.admin | default dict) "anonymous" | toString) "none") -}}true{{- end -}}
{{- end -}}

{{/* http or https, as a listener speaks: list root and tls, for clients, or admin_tls. */}}
{{- define "innkeeper.scheme" -}}
{{- $node := (index . 0).Values.config.node | default dict -}}
{{- ternary "https" "http" (not (empty (get $node (index . 1)))) -}}
{{- end -}}

{{/* Whether the chart says which nodes to join, rather than the values. */}}
{{- define "innkeeper.joins" -}}
{{- $node := .Values.config.node | default dict -}}
{{- if not (hasKey $node "join") -}}true{{- end -}}
{{- end -}}

{{/* Fails if the cluster settings need node.region and no value provides it. */}}
{{- define "innkeeper.checkRegion" -}}
{{- $cluster := .Values.config.cluster | default dict -}}
{{- $region := or .Values.regionLabel (get (.Values.config.node | default dict) "region") -}}
{{- range .Values.env -}}
{{- $region = or $region (eq .name "INNKEEPER_NODE_REGION") -}}
{{- end -}}
{{- if and (not $region) (or (eq (toString $cluster.survive) "region") $cluster.preferred_region) -}}
{{- fail "config.cluster.survive: region and config.cluster.preferred_region need each node's region; set regionLabel to topology.kubernetes.io/region, or set config.node.region" -}}
{{- end -}}
{{- end -}}

{{/* Whole seconds of a duration such as 1m30s in config.node: list root, name, default. */}}
{{- define "innkeeper.seconds" -}}
{{- $name := index . 1 -}}
{{- $text := get ((index . 0).Values.config.node | default dict) $name | default (index . 2) | toString -}}
{{- if not (regexMatch "^([0-9]+(\\.[0-9]+)?(ms|s|m|h))+$" $text) -}}
{{- fail (printf "config.node.%s is %q, which is no duration such as 10s or 1m30s; correct it, or set terminationGracePeriodSeconds as well" $name $text) -}}
{{- end -}}
{{- $start := toDate "2006-01-02" "2000-01-01" -}}
{{- sub ($start | mustDateModify $text | unixEpoch) ($start | unixEpoch) -}}
{{- end -}}

{{/* What a pod needs to stop: it waits for load balancers, hands over its partitions, sends its clients away, and may wait for others. */}}
{{- define "innkeeper.grace" -}}
{{- if kindIs "invalid" .Values.terminationGracePeriodSeconds -}}
{{- add (include "innkeeper.seconds" (list . "drain_timeout" "10s")) (include "innkeeper.seconds" (list . "drain_spread" "3s")) 25 -}}
{{- else -}}
{{- .Values.terminationGracePeriodSeconds -}}
{{- end -}}
{{- end -}}

{{/* The ports on which centrifugoConfig serves the server API separately, as a YAML object by port name. v5 has flat keys. */}}
{{- define "innkeeper.centrifugoPorts" -}}
{{- $config := .Values.centrifugoConfig | default dict -}}
{{- $http := $config.http_server | default $config -}}
{{- $grpc := ternary $config.grpc_api (dict "enabled" $config.grpc_api "port" $config.grpc_api_port) (kindIs "map" $config.grpc_api) -}}
{{- if and (int $http.internal_port) (ne (int $http.internal_port) (int ($http.port | default 8000))) }}
api: {{ int $http.internal_port }}
{{- end }}
{{- if eq (toString $grpc.enabled) "true" }}
grpc: {{ int ($grpc.port | default 10000) }}
{{- end }}
{{- end -}}
