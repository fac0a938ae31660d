{{- if or .Values.tls.enabled .Values.sasl.enabled -}}
# For commands that run in a broker's pod.
apiVersion: v1
kind: ConfigMap
{{ include "ringlog.metadata" (list . (print (include "ringlog.fullname" .) "-client") dict) }}
data:
  client.properties: |
    security.protocol={{ include "ringlog.protocol" . }}
    {{- if .Values.tls.enabled }}
    ssl.truststore.location=/etc/ringlog/tls/ca.crt
    {{- end }}
    {{- if .Values.tls.requireClientCertificate }}
    ssl.certificate.location=/etc/ringlog/tls/tls.crt
    ssl.key.location=/etc/ringlog/tls/tls.key
    {{- end }}
    {{- if .Values.sasl.enabled }}
    config.providers=env
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    sasl.mechanism=SCRAM-SHA-512
    sasl.username=admin
    sasl.password=${env:ADMIN_PASSWORD}
    {{- end }}
{{- end }}
