apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
staticPodPath: /etc/kubernetes/manifests
authentication:
  x509:
    clientCAFile: /etc/kubernetes/pki/ca.crt
  webhook:
    enabled: false
authorization:
  mode: AlwaysAllow
clusterDNS: [192.168.0.1]
clusterDomain: cluster.local
makeIPTablesUtilChains: false
