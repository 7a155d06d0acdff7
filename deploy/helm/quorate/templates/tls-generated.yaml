{{- if eq .Values.tls.mode "generated" }}
{{- /* A Secret that exists keeps its contents. A deleted Secret is issued again by the same CA. */}}
{{- $days := int .Values.tls.generated.validityDays }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" .Release.Name)).data }}
{{- $ca := "" }}
{{- if $stored }}
  {{- $ca = buildCustomCert (get $stored "tls.crt") (get $stored "tls.key") }}
{{- else }}
  {{- $ca = genCA (printf "%s-ca" .Release.Name) (max $days 36500 | int) }}
{{- end }}
{{- $secrets := dict "ca" (dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key)) }}
{{- range $role, $subject := include "quorate.certificates" . | fromYaml }}
  {{- $name := printf "%s-%s" $.Release.Name $role }}
  {{- $secret := lookup "v1" "Secret" $.Release.Namespace $name }}
  {{- $data := $secret.data }}
  {{- if and $data (not $stored) }}
    {{- fail (printf "the Secret %s exists, but %s-ca does not, and a new CA would not match it. Restore %s-ca from `helm get manifest`" $name $.Release.Name $.Release.Name) }}
  {{- end }}
  {{- if or (not $data) (ne (dig "metadata" "annotations" "quorate/dnsNames" "" $secret) (join "," $subject.dnsNames)) }}
    {{- $pair := genSignedCert $subject.commonName nil $subject.dnsNames $days $ca }}
    {{- $data = dict "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) "ca.crt" (b64enc $ca.Cert) }}
  {{- end }}
  {{- $_ := set $secrets $role $data }}
{{- end }}
{{- range $role, $data := $secrets }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $.Release.Name }}-{{ $role }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  {{- with include "quorate.certificates" $ | fromYaml | dig $role "dnsNames" list }}
  annotations:
    quorate/dnsNames: {{ join "," . | quote }}
  {{- end }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
