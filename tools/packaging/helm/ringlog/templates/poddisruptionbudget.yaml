{{- if .Values.podDisruptionBudget.enabled }}
{{- range include "ringlog.pools" . | fromJsonArray }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "ringlog.metadata" (list $ .name dict) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ .name }}}
{{- end }}
{{- end }}
