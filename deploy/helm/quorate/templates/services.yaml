{{- if include "quorate.enabled" . }}
{{- $fullname := include "quorate.fullname" . }}
# For clients: the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
# The pods' DNS names. Members must reach each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
{{- end }}
