# See docs/operating/kubernetes.md. Names cannot change after the installation.
nameOverride: ""
fullnameOverride: ""
commonLabels: {}

image:
  # Your registry's copy of the image.
  repository: ringlog
  tag: ""
  digest: ""
  pullPolicy: ""
# For example [{name: registry-login}].
imagePullSecrets: []

# Settings for all nodes, by the names that `ringlog settings` lists. For example {num.partitions: 6}.
config: {}
# Settings whose values are in Secrets. For example {delegation.token.secret.key: {name: tokens, key: key}}.
secretConfig: {}

broker:
  # Node ids start at 0. Without dedicated controllers, the first three brokers vote.
  replicaCount: 3
  # Ids for which `ringlog cluster decommission` has succeeded. A lower replicaCount needs them.
  decommissioned: []
  # The budget for requests and cached records. Keep it at about half of the memory limit; at least 128Mi must remain.
  memory: 1GiB
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  persistence:
    # Volumes for each broker. Disk 0 is /var/lib/ringlog, and disk N is /var/lib/ringlog-N.
    disks: 1
    # Disks for which `ringlog disk drain` has succeeded on every broker. Fewer disks need them.
    drained: []
    size: 50Gi
    # Empty selects the default class, and "-" selects volumes without a class.
    storageClass: ""
  # Overrides the settings above.
  config: {}
  # hard requires a host for each pod; soft prefers it. affinity.podAntiAffinity replaces the preset.
  podAntiAffinityPreset: hard
  affinity: {}
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

controller:
  # Dedicated controllers: 0, 1, 3 or 5, with node ids from 1000. It cannot change after the installation.
  replicaCount: 0
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  persistence:
    size: 10Gi
    storageClass: ""
  config: {}
  podAntiAffinityPreset: hard
  affinity: {}
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

# Encrypts every port.
tls:
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt.
  existingSecret: ""
  # Requires a certificate from that CA on every port, except for probes, and turns on ACLs.
  requireClientCertificate: false

# Requires a login on every port, and turns on ACLs.
sasl:
  enabled: false
  # A Secret with admin-password, for the user admin, and peer-password, for the nodes.
  existingSecret: ""
  # Must include SCRAM-SHA-512, which commands in the pods use.
  mechanisms: [SCRAM-SHA-256, SCRAM-SHA-512]

# SASL adds User:admin. With client certificates alone, list the nodes' subject, such as User:CN=ringlog, for commands in the pods.
superUsers: []

# Pods record their security, and exit if a rollback would turn it off. Set it to false until the cluster is at feature level 3.
# With false, pods still enforce an existing record, and do not get removeSecurity.
keepSecurity: true
# Approves turning off sasl, tls or certificates (tls.requireClientCertificate) for existing data, as in {sasl: 1}.
# An approval stops working once you turn that protection on again, so use a higher number each time.
removeSecurity: {}

# A second listener, with a Service for each broker.
externalAccess:
  enabled: false
  # LoadBalancer, NodePort, or ClusterIP behind your own gateway.
  type: LoadBalancer
  # Brokers advertise POD.DOMAIN, or their entry in hosts. With NodePort, the default is the node's IPv4 address.
  domain: ""
  hosts: []
  port: 9094
  # With NodePort, broker N gets this port plus N.
  firstNodePort: 31090
  annotations: {}
  loadBalancerSourceRanges: []
  # Publishes the listener even though it authenticates nobody.
  allowAnonymous: false

# Sets broker.rack to the zone, and spreads the pods over the zones.
rack:
  enabled: false
  # From 1.35, Kubernetes copies topology.kubernetes.io/zone to the pod. Set this if an older cluster does so too.
  podsHaveZoneLabel: false
  # Use ScheduleAnyway if existing volumes are spread unevenly.
  whenUnsatisfiable: DoNotSchedule

metrics:
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
    # The scraper's credentials: username and password with SASL, and tls.crt and tls.key if clients need certificates.
    existingSecret: ""
  prometheusRule:
    enabled: false
    labels: {}
    # Names of alerts to leave out.
    disabled: []
  # A ConfigMap for Grafana's sidecar.
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}

# Allows the eviction of one broker and one controller at a time.
podDisruptionBudget:
  enabled: true

# Admits clients from this namespace, and only the nodes to the peer port. The external listener is open to all sources.
networkPolicy:
  enabled: true
  # Further namespaces with clients, such as [shop, billing]. "*" admits every source.
  clientNamespaces: []
  # Sources of a NetworkPolicy that replace this namespace as clients.
  kafkaFrom: []
  # Sources for the admin port. An empty list admits every source, such as a scraper in another namespace.
  adminFrom: []

updateStrategy:
  type: RollingUpdate
# A pod that is deleted while another is down waits for it. The last 60 s of this period, or half of it if that is less, are
# kept for the shutdown.
terminationGracePeriodSeconds: 180
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
# A new pod has a new address, and clients may dial the old one for a minute. The initial delay keeps the next pod running,
# and leading its partitions, until then. Unlike minReadySeconds, it also paces evictions. Pods serve clients meanwhile.
readinessProbe: {initialDelaySeconds: 60, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 2}

serviceAccountName: ""
# The Pod Security level "restricted" also needs seccompProfile. {type: RuntimeDefault} usually disables io_uring; see docs/guide/install.md.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

extraEnvVars: []
extraVolumes: []
extraVolumeMounts: []
