# Lets the pods of several tests share one node.
image: {repository: ringlog, tag: new, pullPolicy: Never}
broker:
  podAntiAffinityPreset: soft
  resources:
    requests: {cpu: 20m, memory: 256Mi}
controller:
  podAntiAffinityPreset: soft
  resources:
    requests: {cpu: 20m, memory: 128Mi}
