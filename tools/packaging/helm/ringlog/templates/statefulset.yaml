{{- include "ringlog.checkValues" . }}
{{- include "ringlog.checkSettings" . }}
{{- include "ringlog.checkUpgrade" . }}
{{- range $pool := include "ringlog.pools" . | fromJsonArray }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "ringlog.metadata" (list $ .name dict) }}
  annotations:
    ringlog/volume-size: {{ .persistence.size }}
spec:
  serviceName: {{ .name }}
  replicas: {{ .replicaCount }}
  # No pod becomes ready alone, so starting them in order would never end.
  podManagementPolicy: Parallel
  updateStrategy: {{- toYaml $.Values.updateStrategy | nindent 4 }}
  selector:
    matchLabels: {{- toYaml .selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "ringlog.releaseLabels" $ | fromYaml) .selector .podLabels $.Values.commonLabels | toYaml | nindent 8 }}
      {{- with .podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec: {{- include "ringlog.pod" (list $ .) | nindent 6 }}
  volumeClaimTemplates:
    {{- range include "ringlog.disks" . | fromYamlArray }}
    - metadata:
        name: {{ .name }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $pool.persistence.storageClass }}
        storageClassName: {{ trimPrefix "-" . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ $pool.persistence.size }}}
    {{- end }}
{{- end }}
