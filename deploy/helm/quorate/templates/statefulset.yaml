{{- if include "quorate.enabled" . }}
{{- $fullname := include "quorate.fullname" . }}
{{- $scheme := include "quorate.scheme" . }}
{{- $ownUrl := printf "%s://$(POD_NAME).%s" $scheme (include "quorate.podDomain" .) }}
{{- $roles := eq $scheme "https" | ternary (list "server" "peer" "admin") list }}
{{- $identitySecret := and (or .Values.restore.enabled .Values.maintenance) .Values.restore.identitySecret }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $fullname | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    {{- range $key, $value := include "quorate.claimValues" . | fromYaml }}
    quorate/{{ $key }}: {{ $value | quote }}
    {{- end }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $fullname }}-peers
  # No member is ready until a quorum runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "quorate.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $fullname | quote }}
      automountServiceAccountToken: false
      # A Service named etcd would otherwise add variables that begin with ETCD_.
      enableServiceLinks: false
      {{- if .Values.maintenance }}
      # As process 1, sleep ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      {{- else }}
      # The preStop hook counts towards this period.
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 30 }}
      {{- end }}
      {{- $context := .Values.podSecurityContext }}
      {{- if and $context .Values.openshift }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end }}
      securityContext: {{- toYaml $context | nindent 8 }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.selector" . | fromYaml)) }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 12 }}
          {{- end }}
      containers:
        - name: etcd
          image: {{ required "set image to an image built from deploy/Dockerfile" .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          {{- if .Values.maintenance }}
          # The readiness probe fails, so a rolling update stops at the first pod.
          command: [sleep, infinity]
          {{- else }}
          command: [/usr/local/bin/etcd]
          args:
            - --name=$(POD_NAME)
            # The volume's root belongs to root, and may contain lost+found.
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls={{ $ownUrl }}:2379
            - --initial-advertise-peer-urls={{ $ownUrl }}:2380
            - --quorate-auto-join
            # After `kubectl scale`, the member list omits pods that have data.
            - --quorate-auto-join-dns-name={{ include "quorate.podDomain" . }}
            - --quorate-repair
            {{- if not (include "quorate.conflictsWithGateFlag" .) }}
            # A --feature-gates in extraArgs adds to this one, and can override it.
            - --feature-gates=CompactHashCheck=true
            {{- end }}
            # A learner whose pod is gone must not block other members from joining.
            - --max-learners=8
            {{- if $roles }}
            - --cert-file=/etc/quorate/server/tls.crt
            - --key-file=/etc/quorate/server/tls.key
            - --trusted-ca-file=/etc/quorate/server/ca.crt
            - --client-cert-auth
            - --client-cert-file=/etc/quorate/admin/tls.crt
            - --client-key-file=/etc/quorate/admin/tls.key
            - --peer-cert-file=/etc/quorate/peer/tls.crt
            - --peer-key-file=/etc/quorate/peer/tls.key
            - --peer-trusted-ca-file=/etc/quorate/peer/ca.crt
            - --peer-client-cert-auth
            # The common name identifies a peer. Its source address cannot: DNS lags behind a new pod, and proxies change it.
            - {{ printf "--peer-cert-allowed-cn=%s" .Values.tls.peerCommonName | quote }}
            - --peer-skip-client-san-verification
            {{- end }}
            {{- with .Values.backup }}
            {{- if .url }}
            {{- range $flag, $value := dict "url" .url "s3-endpoint" .endpoint "s3-region" .region "retention" .retention "age-recipients" (join "," .ageRecipients) }}
            {{- if $value }}
            - {{ printf "--quorate-backup-%s=%v" $flag $value | quote }}
            {{- end }}
            {{- end }}
            {{- end }}
            {{- end }}
            {{- if .Values.applyAhead }}
            - --quorate-apply-ahead
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- with int .Values.shutdownDelaySeconds }}
          # A terminating pod leaves the client Service, but keeps its DNS name.
          lifecycle:
            preStop:
              sleep: {seconds: {{ . }}}
          {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 15
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          {{- end }}
          envFrom:
            - configMapRef:
                name: {{ $fullname }}-members
            {{- with .Values.backup.credentialsSecret }}
            - secretRef:
                name: {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # For etcdctl and quorate in `kubectl exec`.
            - name: ETCDCTL_ENDPOINTS
              value: {{ $ownUrl }}:2379
            {{- if $roles }}
            - {name: ETCDCTL_CACERT, value: /etc/quorate/server/ca.crt}
            - {name: ETCDCTL_CERT, value: /etc/quorate/admin/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/quorate/admin/tls.key}
            {{- end }}
            {{- if include "quorate.conflictsWithGateFlag" . }}
            - {name: QUORATE_DEFAULT_FEATURE_GATES, value: CompactHashCheck=true}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          # The check of a scale-in reads the last log lines of a removed member from the pod's status.
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: tmp, mountPath: /tmp}
            {{- range $roles }}
            - {name: {{ . }}, mountPath: /etc/quorate/{{ . }}, readOnly: true}
            {{- end }}
            {{- if $identitySecret }}
            - {name: restore, mountPath: /etc/quorate/restore, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- range $role := $roles }}
        - name: {{ $role }}
          secret:
            defaultMode: 0440
            {{- if eq $.Values.tls.mode "existing" }}
            secretName: {{ get $.Values.tls.existing $role | required (printf "tls.mode=existing needs tls.existing.%s" $role) | quote }}
            {{- else }}
            secretName: {{ $fullname }}-{{ $role }}
            {{- end }}
        {{- end }}
        {{- with $identitySecret }}
        - name: restore
          secret:
            defaultMode: 0440
            secretName: {{ quote . }}
            # Pods must still start after the Secret has been deleted.
            optional: true
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  # Claims outlive their pods, so that a mistaken scale-in can be reverted.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
{{- end }}
