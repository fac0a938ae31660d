{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $name := include "ringlog.fullname" . }}
{{- $nodes := printf "{matchExpressions: [{key: app, operator: In, values: [%s, %s-controller]}]}" $name $name }}
{{- $others := without ($policy.clientNamespaces | default list) .Release.Namespace }}
{{- $clients := $policy.kafkaFrom | default (list (dict "podSelector" dict)) }}
{{- range $policy.clientNamespaces }}
  {{- $clients = append $clients (dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" .))) }}
{{- end }}
{{- $ports := list (dict "port" 9092) }}
{{- range pick (mergeOverwrite (deepCopy .Values.config) .Values.broker.config) "native-addr" "http-addr" }}
  {{- with toString . | regexFind ":\\d+$" }}{{ $ports = append $ports (dict "port" (trimPrefix ":" . | atoi)) }}{{ end }}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "ringlog.metadata" (list . $name dict) }}
  annotations:
    ringlog/clients: {{ or $others $policy.kafkaFrom | empty | ternary "local" "listed" }}
spec:
  podSelector: {{ $nodes }}
  policyTypes: [Ingress]
  ingress:
    # Only the nodes reach the peer port, and a pod with this label, in which cluster recover looks for running voters.
    - from:
        - podSelector: {{ $nodes }}
    - ports: [{port: 9093}]
      from:
        - podSelector: {matchLabels: {app: {{ $name }}-repair}}
    # Clients. An empty podSelector stands for all pods of this namespace.
    - ports: {{ toJson $ports }}
      {{- if not (has "*" $others) }}
      from: {{- toYaml $clients | nindent 8 }}
      {{- end }}
    # Probes and scrapers. Without a login, the admin port serves no records and makes no changes.
    - ports: [{port: 9644}]
      {{- with $policy.adminFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- if .Values.externalAccess.enabled }}
    - ports: [{port: 9094}]
    {{- end }}
{{- end }}
