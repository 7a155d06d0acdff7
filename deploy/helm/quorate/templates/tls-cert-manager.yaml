{{- if and (include "quorate.enabled" .) (eq .Values.tls.mode "certManager") }}
{{- $fullname := include "quorate.fullname" . }}
{{- $_ := required "tls.mode=certManager needs tls.certManager.issuerRef.name" .Values.tls.certManager.issuerRef.name }}
{{- range $role, $subject := include "quorate.certificates" . | fromYaml }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $fullname }}-{{ $role }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
spec:
  secretName: {{ $fullname }}-{{ $role }}
  commonName: {{ $subject.commonName | quote }}
  {{- with $subject.dnsNames }}
  dnsNames: {{ toJson . }}
  {{- end }}
  usages: [digital signature, client auth{{ if $subject.dnsNames }}, server auth{{ end }}]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {{ toJson $.Values.tls.certManager.issuerRef }}
{{- end }}
{{- end }}
