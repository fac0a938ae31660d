{{- $options := .Values.metrics.prometheusRule }}
{{- if $options.enabled }}
{{- $groups := (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
{{- $unknown := $options.disabled }}
{{- range $group := $groups }}
  {{- $kept := list }}
  {{- range .rules }}
    {{- if not (has .alert $options.disabled) }}{{ $kept = append $kept . }}{{ end }}
    {{- $unknown = without $unknown .alert }}
  {{- end }}
  {{- $_ := set $group "rules" $kept }}
{{- end }}
{{- with $unknown }}{{ fail (printf "metrics.prometheusRule.disabled: unknown alerts %v" .) }}{{ end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "ringlog.metadata" (list . (include "ringlog.fullname" .) $options.labels) }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
