# The manual is docs/operations/kubernetes.md.

# For a parent chart's `condition`. With false, the chart renders nothing.
# enabled: true

# The name of the StatefulSet and of the client Service, and the prefix of the other objects. Empty selects the release name.
# Do not change it after the installation: another name is another cluster, with empty volumes.
fullnameOverride: ""

# An image built from deploy/Dockerfile, with its tag or digest. Required, except in a published chart, which names its release's image.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# To raise it, only upgrade. Before you lower it, run `quorate member scale-in`.
replicas: 3
# Each skips the check of one change of replicas. The error of that check prints the value, which is valid for one release revision.
forceScaleIn: ""
forceScaleOut: ""

# Runs the pods without their members, for `quorate recover` after quorum loss. Delete the pods after a change.
maintenance: false

# Cannot change after the installation.
clusterDomain: cluster.local

tls:
  # generated, certManager, existing or disabled. Cannot change after the installation.
  # Do not use generated with `helm template` or Argo CD, which get a new CA each time.
  mode: generated
  # Only a certificate with this common name is accepted as a peer. Cannot change after the installation.
  peerCommonName: quorate-peer
  # Further DNS names for the server certificate of the modes generated and certManager.
  extraServerNames: []
  generated:
    validityDays: 3650
  certManager:
    # Its Secrets must contain ca.crt, as those of a CA or Vault issuer do. Example: {name: my-ca, kind: Issuer}
    issuerRef: {}
  # The names of Secrets with tls.crt, tls.key and ca.crt.
  existing:
    server: ""
    peer: ""
    admin: ""

# An upgrade alone cannot change these values; its error lists the steps.
persistence:
  size: 8Gi
  # Empty selects the default class.
  storageClass: ""

# A member sizes its caches and heap from the memory limit.
resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 1Gi

# A member whose disk is slow or stalled keeps serving its clients. See docs/operations/slow-disks.md.
applyAhead: false

backup:
  # s3://bucket/prefix enables continuous backup.
  url: ""
  endpoint: ""
  region: ""
  retention: 7d
  ageRecipients: []
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave it empty for a workload identity.
  credentialsSecret: ""

# Used only when every volume is empty. Pods read these values when they start.
restore:
  # Restores the latest point of restore.url, or else of backup.url.
  enabled: false
  # An s3://bucket/prefix that is only read, for a rehearsal or a copy. It uses backup's endpoint, region and credentials.
  url: ""
  # Selects a timeline if the repository has several candidates. Clear it after the restore.
  timeline: ""
  # A Secret with the age identity in the key `identity`. Pods in maintenance mount it too.
  identitySecret: ""

# Needs the Prometheus Operator.
monitoring:
  podMonitor: false
  rules: false
  # The members' `job` label, which the rules select. Set it if you scrape them without podMonitor, whose default is NAMESPACE/NAME.
  job: ""
  labels: {}

# How long a member keeps running after its pod is deleted or evicted. It must exceed the DNS cache time, 30 s in CoreDNS,
# so that the remaining members can reach a pod that has just restarted with a new address. At most 120.
shutdownDelaySeconds: 35

# required: one member for each node. preferred: members may share a node.
antiAffinity: required
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
serviceAccountAnnotations: {}

# Omits runAsUser, runAsGroup and fsGroup, which OpenShift assigns.
openshift: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Further flags of etcd, each as --name=value. Feature gates add to the chart's CompactHashCheck=true, and can override it.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
