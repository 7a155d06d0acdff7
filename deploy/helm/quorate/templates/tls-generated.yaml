{{- if and (include "quorate.enabled" .) (eq .Values.tls.mode "generated") }}
{{- $fullname := include "quorate.fullname" . }}
{{- /* A Secret that exists keeps its contents while its names match. A deleted Secret is issued again by the same CA. */}}
{{- $days := int .Values.tls.generated.validityDays }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" $fullname)).data }}
{{- $ca := "" }}
{{- if $stored }}
  {{- $ca = buildCustomCert (get $stored "tls.crt") (get $stored "tls.key") }}
{{- else }}
  {{- $ca = genCA (printf "%s-ca" $fullname) (max $days 36500 | int) }}
{{- end }}
{{- $secrets := dict "ca" (dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key)) }}
{{- range $role, $subject := include "quorate.certificates" . | fromYaml }}
  {{- $name := printf "%s-%s" $fullname $role }}
  {{- $secret := lookup "v1" "Secret" $.Release.Namespace $name }}
  {{- $data := $secret.data }}
  {{- if and $data (not $stored) }}
    {{- fail (printf "the Secret %s exists, but %s-ca does not, and a new CA would not match it. Restore %s-ca from `helm get manifest`. If the release is uninstalled, you can instead delete its other Secrets, and give the clients the new CA" $name $fullname $fullname) }}
  {{- end }}
  {{- $dnsNames := dig "metadata" "annotations" "quorate/dnsNames" "" $secret }}
  {{- $commonName := dig "metadata" "annotations" "quorate/commonName" $subject.commonName $secret }}
  {{- if or (not $data) (ne $dnsNames (join "," $subject.dnsNames)) (ne $commonName $subject.commonName) }}
    {{- $pair := genSignedCert $subject.commonName nil $subject.dnsNames $days $ca }}
    {{- $data = dict "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) "ca.crt" (b64enc $ca.Cert) }}
  {{- end }}
  {{- $_ := set $secrets $role $data }}
{{- end }}
{{- range $role, $data := $secrets }}
---
{{- if and (eq $role "ca") (not $stored) }}
# WARNING: this CA is new. `helm template` and Argo CD generate another CA each time, and applying it disconnects members
# and clients. With those tools, set tls.mode to certManager or existing.
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $fullname }}-{{ $role }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    {{- with get (include "quorate.certificates" $ | fromYaml) $role }}
    quorate/commonName: {{ quote .commonName }}
    {{- with .dnsNames }}
    quorate/dnsNames: {{ join "," . | quote }}
    {{- end }}
    {{- end }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
