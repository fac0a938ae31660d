{{- $name := print (include "ringlog.fullname" .) "-security" }}
{{- if or .Values.tls.enabled .Values.sasl.enabled (lookup "v1" "ConfigMap" .Release.Namespace $name) -}}
# Outlives the release like the volume claims, so that a reinstallation cannot expose their data by mistake.
apiVersion: v1
kind: ConfigMap
{{ include "ringlog.metadata" (list . $name dict) }}
  annotations:
    helm.sh/resource-policy: keep
data:
  enabled: {{ include "ringlog.protections" . | quote }}
{{- end }}
