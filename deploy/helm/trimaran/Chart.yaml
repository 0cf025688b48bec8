apiVersion: v2
name: trimaran
description: A Kafka-compatible cluster, with TLS and authentication by default
type: application
version: 0.4.0
appVersion: 0.4.0
# A pod reads its node.id from the label apps.kubernetes.io/pod-index, which Kubernetes sets since 1.28.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, streaming]
