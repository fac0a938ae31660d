{{- $access := .Values.externalAccess }}
{{- if $access.enabled }}
{{- range $index := until (int .Values.broker.replicaCount) }}
{{- $pod := printf "%s-%d" (include "ringlog.fullname" $) $index }}
{{- $annotations := deepCopy $access.annotations }}
{{- with $access.domain }}{{ $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (print $pod "." .) }}{{ end }}
---
apiVersion: v1
kind: Service
{{ include "ringlog.metadata" (list $ (print $pod "-external") dict) }}
  annotations: {{- toYaml $annotations | nindent 4 }}
spec:
  type: {{ $access.type }}
  # A broker may lead some partitions while it catches up on others.
  publishNotReadyAddresses: true
  {{- with $access.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    - name: external
      port: {{ $access.port }}
      targetPort: external
      {{- if eq $access.type "NodePort" }}
      nodePort: {{ add $access.firstNodePort $index }}
      {{- end }}
{{- end }}
{{- end }}
