apiVersion: v2
name: quorate
description: An etcd-compatible cluster whose members join and replace themselves
type: application
version: 0.9.0
appVersion: 0.9.0
# The sleep action of a preStop hook is enabled by default since 1.30.
kubeVersion: ">=1.30.0-0"
keywords: [etcd]
