{{- if .Values.networkPolicy.enabled }}
{{- $name := include "ringlog.fullname" . }}
{{- $nodes := printf "{matchExpressions: [{key: app, operator: In, values: [%s, %s-controller]}]}" $name $name -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "ringlog.metadata" (list . $name dict) }}
spec:
  podSelector: {{ $nodes }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {{ $nodes }}
    - ports: [{port: 9092}]
      from: {{ toJson .Values.networkPolicy.kafkaFrom }}
    - ports: [{port: 9644}]
      from: {{ toJson .Values.networkPolicy.adminFrom }}
    {{- if .Values.externalAccess.enabled }}
    - ports: [{port: 9094}]
    {{- end }}
{{- end }}
