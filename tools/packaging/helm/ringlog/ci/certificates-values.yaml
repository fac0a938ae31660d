broker: {replicaCount: 1, podAntiAffinityPreset: soft}
controller: {replicaCount: 1}
tls: {enabled: true, existingSecret: ringlog-tls, requireClientCertificate: true}
superUsers: ["User:CN=ringlog", "User:CN=client"]
metrics:
  serviceMonitor: {enabled: true, existingSecret: scraper}
