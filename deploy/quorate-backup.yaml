# A static pod that backs up kubeadm's etcd continuously. Copy it to /etc/kubernetes/manifests/ on each control-plane node, with your
# image and repository; see docs/operations/backup-follower.md. kubeadm does not change it in an upgrade.
apiVersion: v1
kind: Pod
metadata:
  labels:
    component: quorate-backup
  name: quorate-backup
  namespace: kube-system
spec:
  containers:
    - name: quorate-backup
      image: registry.example.com/quorate/etcd:3.6.18-quorate.0.9.0
      imagePullPolicy: IfNotPresent
      command:
        - quorate
        - backup
        - follow
        - --data-dir=/var/lib/etcd
        - --endpoints=https://127.0.0.1:2379
        - --cacert=/etc/kubernetes/pki/etcd/ca.crt
        - --cert=/etc/kubernetes/pki/etcd/healthcheck-client.crt
        - --key=/etc/kubernetes/pki/etcd/healthcheck-client.key
        - --dir=s3://backups/production
        - --recipients-file=/etc/quorate-backup/recipients.txt
        - --retention=7d
        - --work-dir=/var/lib/quorate-backup
        - --listen=127.0.0.1:2384
      env:
        - name: AWS_CONFIG_FILE
          value: /etc/quorate-backup/aws-config
        - name: MALLOC_ARENA_MAX
          value: "1"
      # Fails once the host has replaced a mounted file, such as a renewed certificate. The new container mounts the new file.
      livenessProbe:
        httpGet: { host: 127.0.0.1, port: 2384, path: /livez }
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      # Fails while the backup lags, which a restart would not repair.
      readinessProbe:
        httpGet: { host: 127.0.0.1, port: 2384, path: /health }
        periodSeconds: 10
        timeoutSeconds: 15
      # For 500 writes a second and a base of 350 MB. Memory grows with the number of keys, so there is no limit.
      resources:
        requests:
          cpu: 100m
          memory: 320Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        # Lets root read a data directory that the user etcd owns. The mounts stay read-only.
        capabilities: { drop: [ALL], add: [DAC_OVERRIDE] }
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
        - { name: etcd-data, mountPath: /var/lib/etcd, readOnly: true }
        - { name: etcd-ca, mountPath: /etc/kubernetes/pki/etcd/ca.crt, readOnly: true }
        - { name: client-cert, mountPath: /etc/kubernetes/pki/etcd/healthcheck-client.crt, readOnly: true }
        - { name: client-key, mountPath: /etc/kubernetes/pki/etcd/healthcheck-client.key, readOnly: true }
        - { name: config, mountPath: /etc/quorate-backup, readOnly: true }
        - { name: work, mountPath: /var/lib/quorate-backup }
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000
  securityContext:
    runAsUser: 0
    runAsGroup: 0
    seccompProfile:
      type: RuntimeDefault
  volumes:
    - name: etcd-data
      hostPath: { path: /var/lib/etcd, type: Directory }
    # Single files, because their directory also holds the CA's private key.
    - name: etcd-ca
      hostPath: { path: /etc/kubernetes/pki/etcd/ca.crt, type: File }
    - name: client-cert
      hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.crt, type: File }
    - name: client-key
      hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.key, type: File }
    - name: config
      hostPath: { path: /etc/quorate-backup, type: Directory }
    # Holds an unencrypted replica, and must outlast the pod.
    - name: work
      hostPath: { path: /var/lib/quorate-backup, type: DirectoryOrCreate }
