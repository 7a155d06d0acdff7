{{/* The members' `job` label, or empty if it is unknown. A PodMonitor's default is NAMESPACE/NAME. */}}
{{- define "quorate.job" -}}
{{- if .Values.monitoring.job }}
  {{- .Values.monitoring.job }}
{{- else if .Values.monitoring.podMonitor }}
  {{- .Release.Namespace }}/{{ include "quorate.fullname" . }}
{{- end }}
{{- end }}

{{/* The alert rules, as YAML, with this cluster's matchers in every selector. Recorded series keep both labels. */}}
{{- define "quorate.rules" -}}
{{- $matchers := printf "namespace=%q" .Release.Namespace }}
{{- if not .Values.monitoring.podMonitor }}
  {{- /* Another scrape configuration may not set the label. */}}
  {{- $matchers = printf `namespace=~"%s|"` .Release.Namespace }}
{{- end }}
{{- with include "quorate.job" . }}{{ $matchers = printf "%s, job=%q" $matchers . }}{{ end }}
{{- $metric := `\b(up|(etcd|quorate|process|grpc_server)[_:]\w+)\b` }}
{{- $file := .Files.Get "files/prometheus-rules.yaml" | fromYaml }}
{{- range $file.groups }}
  {{- range .rules }}
    {{- $expr := regexReplaceAll $metric .expr "${1}{MATCHERS}" | replace "MATCHERS}{" "MATCHERS," }}
    {{- $_ := set . "expr" (replace "MATCHERS" $matchers $expr) }}
  {{- end }}
{{- end }}
{{- toYaml $file }}
{{- end }}
