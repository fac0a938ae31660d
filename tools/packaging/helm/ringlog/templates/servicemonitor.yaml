{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if $monitor.enabled }}
{{- $name := include "ringlog.fullname" . }}
{{- $secret := quote $monitor.existingSecret -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "ringlog.metadata" (list . $name $monitor.labels) }}
spec:
  selector:
    matchLabels: {{- include "ringlog.releaseLabels" . | nindent 6 }}
  endpoints:
    - port: admin
      interval: {{ $monitor.interval }}
      relabelings:
        # The alerts expect one job for each cluster, with "ringlog" in its name.
        - {action: replace, targetLabel: job, replacement: ringlog/{{ .Release.Namespace }}/{{ $name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /}
      {{- if .Values.sasl.enabled }}
      basicAuth:
        username: {name: {{ $secret }}, key: username}
        password: {name: {{ $secret }}, key: password}
      {{- end }}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        # All nodes have the same certificate.
        serverName: {{ $name }}-0.{{ $name }}.{{ .Release.Namespace }}.svc
        ca: {secret: {name: {{ quote .Values.tls.existingSecret }}, key: ca.crt}}
        {{- if .Values.tls.requireClientCertificate }}
        cert: {secret: {name: {{ $secret }}, key: tls.crt}}
        keySecret: {name: {{ $secret }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- end }}
