{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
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
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/*
The certificates by role, as YAML. The wildcard covers the pods of a later scale-out. `admin` is the user root, which
repairs and `kubectl exec` need once authentication is enabled.
*/}}
{{- define "quorate.certificates" -}}
{{- $pods := printf "*.%s" (include "quorate.podDomain" .) }}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace }}
{{- $names := list $pods .Release.Name $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) "localhost" }}
server: {{ dict "commonName" "quorate-server" "dnsNames" (concat $names .Values.tls.extraServerNames) | toJson }}
peer: {{ dict "commonName" .Values.tls.peerCommonName "dnsNames" (list $pods) | toJson }}
admin: {commonName: root, dnsNames: []}
client: {commonName: client, dnsNames: []}
{{- end }}
