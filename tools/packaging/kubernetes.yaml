# Three brokers for Kubernetes 1.28 or later; see docs/operating/kubernetes.md. Replace the image with your registry's copy.
# Clients in the same namespace use ringlog:9092. No port is encrypted or authenticated.
# The NetworkPolicy blocks clients in other namespaces, also existing ones: add them to it before you apply this file.
# Generated from helm/ringlog by: go test ./test/charttest -run Generated -rewrite
# Checksum: b70235982395bd62f96324fea0aa25420aaedda9674c477c62da8a7d7b0fdd5d
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ringlog
  labels:
    app.kubernetes.io/instance: ringlog
    app.kubernetes.io/name: ringlog
  annotations:
    ringlog/clients: local
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [ringlog, ringlog-controller]}]}
  policyTypes: [Ingress]
  ingress:
    # Only the nodes reach the peer port, and a pod with this label, in which cluster recover looks for running voters.
    - from:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [ringlog, ringlog-controller]}]}
    - ports: [{port: 9093}]
      from:
        - podSelector: {matchLabels: {app: ringlog-repair}}
    # Clients. An empty podSelector stands for all pods of this namespace.
    - ports: [{"port":9092}]
      from:
        - podSelector: {}
    # Probes and scrapers. Without a login, the admin port serves no records and makes no changes.
    - ports: [{port: 9644}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringlog
  labels:
    app.kubernetes.io/instance: ringlog
    app.kubernetes.io/name: ringlog
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: ringlog}
---
apiVersion: v1
kind: Service
metadata:
  name: ringlog
  labels:
    app.kubernetes.io/instance: ringlog
    app.kubernetes.io/name: ringlog
  annotations:
    ringlog/security: PLAINTEXT
spec:
  clusterIP: None
  # Pods become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {app: ringlog}
  ports:
    - {name: kafka, port: 9092}
    - {name: peer, port: 9093}
    - {name: admin, port: 9644}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringlog
  labels:
    app.kubernetes.io/instance: ringlog
    app.kubernetes.io/name: ringlog
  annotations:
    ringlog/volume-size: 50Gi
spec:
  serviceName: ringlog
  replicas: 3
  # No pod becomes ready alone, so starting them in order would never end.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app: ringlog
  template:
    metadata:
      labels:
        app: ringlog
        app.kubernetes.io/instance: ringlog
        app.kubernetes.io/name: ringlog
    spec:
      terminationGracePeriodSeconds: 180
      enableServiceLinks: false
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: ringlog
            topologyKey: kubernetes.io/hostname
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
      containers:
        - name: ringlog
          image: ringlog
          args:
            - serve
            - --node-id=$(POD_INDEX)
            - --data-dir=/var/lib/ringlog
            - --kafka-addr=0.0.0.0:9092
            - --advertised-addr=$(POD_NAME).ringlog.$(POD_NAMESPACE).svc:9092
            - --peer-addr=0.0.0.0:9093
            - --peer-advertise=$(POD_NAME).ringlog.$(POD_NAMESPACE).svc:9093
            - --peers=0@ringlog-0.ringlog.$(POD_NAMESPACE).svc:9093,1@ringlog-1.ringlog.$(POD_NAMESPACE).svc:9093,2@ringlog-2.ringlog.$(POD_NAMESPACE).svc:9093
            - --admin-addr=0.0.0.0:9644
            - --admin-allow-remote
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: RINGLOG_MEMORY, value: 1GiB}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peer, containerPort: 9093}
            - {name: admin, containerPort: 9644}
          # Passes during recovery and without a quorum, so no startup probe is needed.
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
            # A process that hangs does not respond to the preStop hook either, and must not get the time for that wait.
            terminationGracePeriodSeconds: 60
          # Rollouts and evictions wait until this pod's replicas are in sync. Another pod's failure does not affect it.
          readinessProbe:
            httpGet: {path: /insyncz, port: admin}
            failureThreshold: 2
            initialDelaySeconds: 60
            periodSeconds: 5
            timeoutSeconds: 5
          # A changed template, as in a rollback, deletes the highest pod even while another is down. This delays its stop.
          # The hook runs in the container, because only a caller there may announce a stop to the other nodes.
          lifecycle:
            preStop:
              exec:
                command: [ringlog, ready, --stop-wait=120s]
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - mountPath: /var/lib/ringlog
              name: data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
