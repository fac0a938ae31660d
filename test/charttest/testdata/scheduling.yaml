image: {repository: registry.test/ringlog, tag: "1.10", pullPolicy: IfNotPresent}
imagePullSecrets: [{name: login}]
commonLabels: {team: data}
serviceAccountName: tiering
config: {auto.create.topics.enable: true}
broker:
  config: {auto.create.topics.enable: false}
  persistence: {storageClass: "-"}
  nodeSelector: {disk: nvme}
  tolerations: [{key: storage, operator: Exists}]
  priorityClassName: high
  podAnnotations: {owner: data}
  podLabels: {tier: log}
updateStrategy:
  rollingUpdate: {partition: 2}
extraEnvVars: [{name: TZ, value: UTC}]
extraVolumes: [{name: audit, emptyDir: {}}]
extraVolumeMounts: [{name: audit, mountPath: /audit}]
