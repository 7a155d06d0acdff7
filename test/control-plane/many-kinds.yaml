# One object of each kind that needs care in a manifest or has a path of its own in etcd, and of the common kinds.
apiVersion: v1
kind: List
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata: { name: web }
    spec:
      selector: &selector { matchLabels: { app: web } }
      template: &template
        metadata: { labels: { app: web } }
        spec:
          containers: &containers
            - name: main
              image: example.invalid/app
              env: [{ name: EMPTY, value: "" }, { name: PORT, value: "80" }]
              resources: { limits: { memory: 64Mi, cpu: 500m } }
              readinessProbe: { httpGet: { port: 80 } }
          securityContext: { runAsUser: 0 }
          volumes: [{ name: scratch, emptyDir: {} }]
  - {
      apiVersion: apps/v1,
      kind: DaemonSet,
      metadata: { name: agent },
      spec: { selector: *selector, template: *template },
    }
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: { name: db }
    spec:
      replicas: 0
      selector: *selector
      template: *template
      volumeClaimTemplates:
        - metadata: { name: data }
          spec: &claim { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
  - { apiVersion: v1, kind: ReplicationController, metadata: { name: old }, spec: { template: *template } }
  - { apiVersion: v1, kind: PodTemplate, metadata: { name: web }, template: *template }
  - apiVersion: batch/v1
    kind: Job
    metadata: { name: migrate }
    spec: &job { template: { spec: { restartPolicy: Never, containers: *containers } } }
  - apiVersion: batch/v1
    kind: Job
    metadata: { name: manual }
    spec:
      manualSelector: true
      selector: *selector
      template: { metadata: { labels: { app: web } }, spec: { restartPolicy: Never, containers: *containers } }
  - {
      apiVersion: batch/v1,
      kind: CronJob,
      metadata: { name: report },
      spec: { schedule: "@daily", jobTemplate: { spec: *job } },
    }
  - { apiVersion: v1, kind: Pod, metadata: { name: scheduled }, spec: { containers: *containers } }
  - { apiVersion: v1, kind: Pod, metadata: { name: pinned }, spec: { nodeName: one, containers: *containers } }
  - { apiVersion: v1, kind: Service, metadata: { name: web }, spec: { ports: [{ port: 80 }] } }
  - { apiVersion: v1, kind: Service, metadata: { name: headless }, spec: { clusterIP: None } }
  - {
      apiVersion: v1,
      kind: Service,
      metadata: { name: external },
      spec: { type: ExternalName, externalName: example.invalid },
    }
  - apiVersion: v1
    kind: Service
    metadata: { name: chosen }
    spec: { type: NodePort, clusterIP: 10.96.0.10, ports: [{ port: 53, protocol: UDP, nodePort: 30053 }] }
  - apiVersion: v1
    kind: Service
    metadata: { name: balanced }
    spec: { type: LoadBalancer, externalTrafficPolicy: Local, ports: [{ port: 443, targetPort: https }] }
  - {
      apiVersion: v1,
      kind: Endpoints,
      metadata: { name: db },
      subsets: [{ addresses: [{ ip: 192.0.2.1 }], ports: [{ port: 80 }] }],
    }
  - apiVersion: discovery.k8s.io/v1
    kind: EndpointSlice
    metadata: { name: db }
    addressType: IPv4
    endpoints: []
  - apiVersion: networking.k8s.io/v1
    kind: Ingress
    metadata: { name: web }
    spec: { defaultBackend: { service: { name: web, port: { number: 80 } } } }
  - {
      apiVersion: networking.k8s.io/v1,
      kind: NetworkPolicy,
      metadata: { name: open },
      spec: { podSelector: {}, ingress: [{}] },
    }
  - { apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: data }, spec: *claim }
  - apiVersion: v1
    kind: PersistentVolume
    metadata: { name: disk }
    spec: { accessModes: [ReadWriteOnce], capacity: { storage: 1Gi }, hostPath: { path: /data } }
  - { apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: fast }, provisioner: example.com/disk }
  - {
      apiVersion: storage.k8s.io/v1,
      kind: VolumeAttributesClass,
      metadata: { name: gold },
      driverName: example.com,
      parameters: { a: b },
    }
  - {
      apiVersion: v1,
      kind: ConfigMap,
      metadata: { name: settings },
      data: { mode: "on" },
      binaryData: { raw: AP8= },
      immutable: true,
    }
  - { apiVersion: v1, kind: Secret, metadata: { name: login }, stringData: { password: hunter2, empty: "" } }
  - { apiVersion: v1, kind: ServiceAccount, metadata: { name: robot }, automountServiceAccountToken: false }
  - {
      apiVersion: v1,
      kind: ResourceQuota,
      metadata: { name: limit },
      spec: { hard: { count/leases.coordination.k8s.io: "9" } },
    }
  - { apiVersion: v1, kind: Node, metadata: { name: one }, spec: { unschedulable: true } }
  - {
      apiVersion: rbac.authorization.k8s.io/v1,
      kind: Role,
      metadata: { name: "app:reader" },
      rules: [{ apiGroups: [""], resources: [pods], verbs: [get] }],
    }
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata: { name: reader }
    roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: "app:reader" }
    subjects: [{ kind: ServiceAccount, name: robot }]
  - apiVersion: autoscaling/v2
    kind: HorizontalPodAutoscaler
    metadata: { name: web }
    spec:
      {
        maxReplicas: 3,
        scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: web },
        behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
      }
  - {
      apiVersion: policy/v1,
      kind: PodDisruptionBudget,
      metadata: { name: web },
      spec: { maxUnavailable: 0, selector: {} },
    }
  - { apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: { name: zero }, value: 0 }
  - { apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: { name: gpu }, spec: {} }
  - apiVersion: resource.k8s.io/v1
    kind: ResourceClaim
    metadata: { name: gpu }
    spec: { devices: { requests: [{ name: gpu, exactly: { deviceClassName: gpu } }] } }
  - apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata: { name: always }
    spec:
      matchConstraints:
        { resourceRules: [{ apiGroups: [none.example], apiVersions: [v1], operations: [CREATE], resources: [things] }] }
      validations: [{ expression: "true" }]
  - {
      apiVersion: example.com/v1,
      kind: Widget,
      metadata: { name: gear },
      spec: { ratio: 0.5, count: 9007199254740993 },
      status: { note: data },
    }
  - { apiVersion: example.org/v2, kind: Widget, metadata: { name: lever }, spec: { size: 1 } }
