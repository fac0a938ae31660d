config:
  num.partitions: 3
secretConfig:
  delegation.token.secret.key: {name: ringlog-sasl, key: token-key}
broker:
  persistence: {disks: 2}
  config:
    log.retention.ms: 1209600000
controller:
  replicaCount: 3
tls: {enabled: true, existingSecret: ringlog-tls}
sasl: {enabled: true, existingSecret: ringlog-sasl}
externalAccess: {enabled: true, domain: kafka.test}
rack: {enabled: true}
networkPolicy: {clientNamespaces: [shop]}
metrics:
  serviceMonitor: {enabled: true, existingSecret: scraper}
  prometheusRule: {enabled: true}
  dashboard: {enabled: true}
