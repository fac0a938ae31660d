apiVersion: v2
name: ringlog
description: A partitioned, append-only log for Kafka clients
type: application
# `make docs` copies both numbers from cmd/ringlog/VERSION.
version: 0.10.0
appVersion: "0.10.0"
# Node ids come from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, streaming]
