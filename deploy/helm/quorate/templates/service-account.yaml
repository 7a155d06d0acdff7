{{- if include "quorate.enabled" . }}
{{- $fullname := include "quorate.fullname" . }}
# Members never call the Kubernetes API. The account exists for a workload identity that grants access to S3.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $fullname | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with .Values.serviceAccountAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
