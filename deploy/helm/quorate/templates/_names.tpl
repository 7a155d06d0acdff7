{{/* Empty only if `enabled` is false. That value has no default, which would override a parent's tags and other conditions. */}}
{{- define "quorate.enabled" -}}
{{ if ne (toString .Values.enabled) "false" }}true{{ end }}
{{- end }}

{{/* The name or prefix of every object. Claims and peer URLs contain it, so its default can never change. */}}
{{- define "quorate.fullname" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* Uses the full name, because one release can contain the chart several times. */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ include "quorate.fullname" . | quote }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "quorate.scheme" -}}
{{ eq .Values.tls.mode "disabled" | ternary "http" "https" }}
{{- end }}

{{/* Resolves to the addresses of all pods. Each pod also has a name in this domain. */}}
{{- define "quorate.podDomain" -}}
{{ include "quorate.fullname" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/*
The certificates by role, as YAML. The wildcard covers the pods of a later scale-out. `admin` is the user root, which
repairs and `kubectl exec` need once authentication is enabled.
*/}}
{{- define "quorate.certificates" -}}
{{- $fullname := include "quorate.fullname" . }}
{{- $pods := printf "*.%s" (include "quorate.podDomain" .) }}
{{- $service := printf "%s.%s" $fullname .Release.Namespace }}
{{- $names := list $pods $fullname $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) "localhost" }}
server: {{ dict "commonName" "quorate-server" "dnsNames" (concat $names .Values.tls.extraServerNames) | toJson }}
peer: {{ dict "commonName" .Values.tls.peerCommonName "dnsNames" (list $pods) | toJson }}
admin: {commonName: root, dnsNames: []}
client: {commonName: client, dnsNames: []}
{{- end }}
