{{- range $pool := include "ringlog.pools" . | fromJsonArray }}
---
apiVersion: v1
kind: Service
{{ include "ringlog.metadata" (list $ .name dict) }}
  annotations:
    ringlog/security: {{ include "ringlog.security" $ }}
spec:
  clusterIP: None
  # Pods become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {app: {{ .name }}}
  ports:
    {{- range $name := list "kafka" "peer" "admin" }}{{ with get $pool.ports $name }}
    - {name: {{ $name }}, port: {{ . }}}
    {{- end }}{{ end }}
{{- end }}
