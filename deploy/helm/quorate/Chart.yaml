apiVersion: v2
name: quorate
description: An etcd-compatible cluster whose members join and replace themselves
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.28.0-0"
keywords: [etcd]
