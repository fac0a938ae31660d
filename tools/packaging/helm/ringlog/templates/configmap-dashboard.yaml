{{- if .Values.metrics.dashboard.enabled -}}
apiVersion: v1
kind: ConfigMap
{{ include "ringlog.metadata" (list . (print (include "ringlog.fullname" .) "-dashboard") .Values.metrics.dashboard.labels) }}
data:
  ringlog.json: {{ .Files.Get "files/dashboard.json" | mustFromJson | toJson | quote }}
{{- end }}
