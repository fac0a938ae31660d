# Three brokers for Kubernetes 1.28 or later; see docs/install.md. This file has not been run on a cluster.
# Clients in the same namespace use ringlog:9092. No port is encrypted or authenticated.
apiVersion: v1
kind: Service
metadata:
  name: ringlog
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
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringlog
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: ringlog}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringlog
spec:
  serviceName: ringlog
  replicas: 3
  # No pod becomes ready alone, so starting them in order would never end.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: ringlog}
  template:
    metadata:
      labels: {app: ringlog}
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: ringlog}
      containers:
        - name: ringlog
          image: ringlog # replace with your registry's copy of the image from the Dockerfile
          args:
            - serve
            - --node-id=$(POD_INDEX)
            - --data-dir=/var/lib/ringlog
            - --kafka-addr=0.0.0.0:9092
            - --advertised-addr=$(POD_NAME).ringlog.$(POD_NAMESPACE).svc:9092
            - --peer-addr=0.0.0.0:9093
            - --peer-advertise=$(POD_NAME).ringlog.$(POD_NAMESPACE).svc:9093
            # Each founding pod by id and name, never the service. Keep this list when you add pods.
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
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Rollouts and evictions wait until this pod's replicas are in sync. Another pod's failure does not affect it.
          readinessProbe:
            httpGet: {path: /insyncz, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/ringlog}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
