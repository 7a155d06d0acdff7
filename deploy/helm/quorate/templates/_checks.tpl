{{/* Rules that the schema cannot express. */}}
{{- define "quorate.checkValues" -}}
{{- $fullname := include "quorate.fullname" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $fullname) }}
  {{- fail "fullnameOverride, or else the release name, is the name of a Service and a StatefulSet: use at most 52 lowercase letters, digits and hyphens, and begin with a letter" }}
{{- end }}
{{- if and .Values.restore.enabled (not .Values.backup.url) (not .Values.restore.url) }}
  {{- fail "restore.enabled needs backup.url or restore.url" }}
{{- end }}
{{- with .Values.restore.url }}
  {{- if not $.Values.restore.enabled }}
    {{- fail "restore.url needs restore.enabled. After a restore, clear both" }}
  {{- end }}
  {{- if eq (clean .) (clean ($.Values.backup.url | default "")) }}
    {{- fail "restore.url is only read, so it must differ from backup.url. For a rehearsal, clear backup.url. To replace the cluster that wrote the backup, clear restore.url" }}
  {{- end }}
{{- end }}
{{- if has .Values.tls.peerCommonName (list "root" "client" "quorate-server") }}
  {{- fail "tls.peerCommonName must differ from the common names of the other certificates" }}
{{- end }}
{{- range .Values.tls.extraServerNames }}
  {{- if regexMatch "^[0-9.]+$" . }}
    {{- fail (printf "tls.extraServerNames takes DNS names, but %s is an IP address. Connect by name, or use tls.mode=existing" .) }}
  {{- end }}
{{- end }}
{{- range $label := list "app.kubernetes.io/name" "app.kubernetes.io/instance" }}
  {{- if hasKey $.Values.podLabels $label }}
    {{- fail (printf "podLabels cannot set %s, which selects the pods" $label) }}
  {{- end }}
{{- end }}
{{- $reserved := "^--(name|data-dir|config-file|force-new-cluster|initial-cluster(-state)?|discovery.*|(initial-advertise-peer|advertise-client|listen-(peer|client|metrics))-urls|(peer-)?(cert|key|trusted-ca)-file|peer-cert-allowed-cn|quorate-auto-join.*)(=|$)" }}
{{- range .Values.extraArgs }}
  {{- if regexMatch $reserved . }}
    {{- fail (printf "extraArgs cannot contain %s: the chart controls that flag" .) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The values on which peers must agree, as YAML. A pod with other values could not reach the remaining pods. */}}
{{- define "quorate.fixedValues" -}}
clusterDomain: {{ .Values.clusterDomain | quote }}
tls.mode: {{ .Values.tls.mode | quote }}
tls.peerCommonName: {{ .Values.tls.peerCommonName | quote }}
{{- end }}

{{/* The values of the claim template, as YAML. The API server rejects a change, but only after Helm has updated other objects. */}}
{{- define "quorate.claimValues" -}}
persistence.size: {{ .Values.persistence.size | quote }}
persistence.storageClass: {{ .Values.persistence.storageClass | default "" | quote }}
{{- end }}

{{/* Compares the values with the live objects. Without an API server `lookup` finds nothing, and nothing is checked. */}}
{{- define "quorate.checkUpgrade" -}}
{{- $fullname := include "quorate.fullname" . }}
{{- $config := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-members" $fullname) }}
{{- range $key, $value := include "quorate.fixedValues" . | fromYaml }}
  {{- $installed := dig "metadata" "annotations" (printf "quorate/%s" $key) $value $config }}
  {{- if ne $installed $value }}
    {{- fail (printf "%s cannot change from %q to %q: restarted members could not reach the others. Install a new release and restore a backup into it. If the claims were created with the new value, uninstall and install again, which keeps them" $key $installed $value) }}
  {{- end }}
{{- end }}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $fullname }}
{{- /* After `kubectl scale`, either the StatefulSet or the member list may be the larger. */}}
{{- $listed := dig "data" "ETCD_INITIAL_CLUSTER" "" $config | splitList "," | compact | len }}
{{- $from := max $listed (dig "spec" "replicas" 0 $statefulSet) | int }}
{{- if not $statefulSet }}
  {{- /* A new StatefulSet adopts orphaned pods, and deletes those beyond its replicas. */}}
  {{- $from = include "quorate.countOrdinals" (dict "Release" .Release "kind" "Pod" "prefix" $fullname) | atoi | max $from | int }}
{{- end }}
{{- $to := int .Values.replicas }}
{{- $change := dict "Release" .Release "Values" .Values "from" $from "to" $to }}
{{- if eq $from 0 }}
  {{- include "quorate.checkInstall" $change }}
{{- else if lt $to $from }}
  {{- include "quorate.checkScaleIn" $change }}
{{- else if gt $to $from }}
  {{- include "quorate.checkScaleOut" $change }}
{{- end }}
{{- range $key, $value := include "quorate.claimValues" . | fromYaml }}
  {{- $installed := dig "metadata" "annotations" (printf "quorate/%s" $key) $value $statefulSet }}
  {{- if ne $installed $value }}
    {{- fail (printf "%s cannot change from %q to %q: a StatefulSet's claim template is immutable. Run `kubectl delete statefulset -n %s %s --cascade=orphan`, which keeps the pods, and upgrade again. The value then applies to new claims: expand the existing claims, or replace the members one at a time" $key $installed $value $.Release.Namespace $fullname) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Not empty if etcd would reject --feature-gates=CompactHashCheck=true next to the operator's settings. */}}
{{- define "quorate.conflictsWithGateFlag" -}}
{{- range .Values.extraEnv }}
  {{- if has .name (list "ETCD_FEATURE_GATES" "ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED") }}true{{ end }}
{{- end }}
{{- range .Values.extraArgs }}
  {{- if regexMatch "^--?experimental-compact-hash-check-enabled(=|$)" . }}true{{ end }}
{{- end }}
{{- end }}
