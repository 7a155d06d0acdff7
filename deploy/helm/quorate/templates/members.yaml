{{- if include "quorate.enabled" . }}
{{- $fullname := include "quorate.fullname" . }}
{{- include "quorate.checkValues" . }}
{{- include "quorate.checkUpgrade" . }}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
  {{- $name := printf "%s-%d" $fullname . }}
  {{- $members = append $members (printf "%s=%s://%s.%s:2380" $name (include "quorate.scheme" $) $name (include "quorate.podDomain" $)) }}
{{- end }}
# Settings that only a member without data needs. They are outside the pod template, so a change restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    {{- range $key, $value := include "quorate.fixedValues" . | fromYaml }}
    quorate/{{ $key }}: {{ $value | quote }}
    {{- end }}
data:
  ETCD_INITIAL_CLUSTER: {{ join "," $members | quote }}
  {{- if .Values.restore.enabled }}
  ETCD_QUORATE_AUTO_JOIN_RESTORE: "true"
  # The pods wait if there is no backup.
  ETCD_INITIAL_CLUSTER_STATE: existing
  {{- with .Values.restore.url }}
  ETCD_QUORATE_AUTO_JOIN_RESTORE_URL: {{ quote . }}
  {{- end }}
  {{- if not .Values.backup.url }}
  {{- /* A member rejects these settings without a repository, so they must disappear together with the URL. */}}
  {{- with .Values.backup.endpoint }}
  ETCD_QUORATE_BACKUP_S3_ENDPOINT: {{ quote . }}
  {{- end }}
  {{- with .Values.backup.region }}
  ETCD_QUORATE_BACKUP_S3_REGION: {{ quote . }}
  {{- end }}
  {{- end }}
  {{- if .Values.restore.identitySecret }}
  ETCD_QUORATE_AUTO_JOIN_IDENTITY_FILE: /etc/quorate/restore/identity
  {{- end }}
  {{- with .Values.restore.timeline }}
  ETCD_QUORATE_AUTO_JOIN_TIMELINE: {{ quote . }}
  {{- end }}
  {{- end }}
{{- end }}
