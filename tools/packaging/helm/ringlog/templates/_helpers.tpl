{{- define "ringlog.fullname" -}}
{{- $name := .Values.nameOverride | default .Chart.Name -}}
{{- .Values.fullnameOverride | default (contains $name .Release.Name | ternary .Release.Name (print .Release.Name "-" $name)) -}}
{{- end -}}

{{/* The labels that all pods of the release share. */}}
{{- define "ringlog.releaseLabels" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Takes the root context, a name and additional labels. */}}
{{- define "ringlog.metadata" -}}
{{- $root := index . 0 -}}
{{- $helm := dict "app.kubernetes.io/managed-by" $root.Release.Service "helm.sh/chart" (print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_") -}}
metadata:
  name: {{ index . 1 }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels: {{- merge (include "ringlog.releaseLabels" $root | fromYaml) $helm (index . 2) $root.Values.commonLabels | toYaml | nindent 4 }}
{{- end -}}

{{/*
A pool is the values of one StatefulSet, with its name, role, selector and ports.
The selector is immutable and differs between the layouts, so Kubernetes rejects a change of layout even without Helm.
*/}}
{{- define "ringlog.pools" -}}
{{- $name := include "ringlog.fullname" . -}}
{{- $broker := dict "name" $name "role" "broker" "selector" (dict "app" $name) "ports" (dict "kafka" 9092 "peer" 9093 "admin" 9644) -}}
{{- $pools := list -}}
{{- if .Values.controller.replicaCount -}}
  {{- $_ := set $broker.selector "app.kubernetes.io/component" "broker" -}}
  {{- $name = print $name "-controller" -}}
  {{- $selector := dict "app" $name "app.kubernetes.io/component" "controller" -}}
  {{- $pools = list (merge (dict "name" $name "role" "controller" "selector" $selector "ports" (omit $broker.ports "kafka")) .Values.controller) -}}
{{- end -}}
{{- append $pools (merge $broker .Values.broker) | toJson -}}
{{- end -}}

{{/* The claim names and mount paths of a pool. */}}
{{- define "ringlog.disks" -}}
- {name: data, mountPath: /var/lib/ringlog}
{{- range untilStep 1 (int .persistence.disks) 1 }}
- {name: data{{ . }}, mountPath: /var/lib/ringlog-{{ . }}}
{{- end -}}
{{- end -}}

{{/* The bytes of a Kubernetes quantity, such as 2Gi, 1.5G or 2e9. It is 0 for a malformed one, which Kubernetes rejects. */}}
{{- define "ringlog.quantityBytes" -}}
{{- $suffix := toString . | regexFind "[A-Za-z]*$" -}}
{{- $factors := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- toString . | trimSuffix $suffix | float64 | mulf (get $factors $suffix | default 0) -}}
{{- end -}}

{{/* All ports have the same protocol, so that none is left open. */}}
{{- define "ringlog.protocol" -}}
{{- if .Values.sasl.enabled }}SASL_{{ end }}{{ .Values.tls.enabled | ternary "SSL" "PLAINTEXT" -}}
{{- end -}}

{{- define "ringlog.security" -}}
{{- include "ringlog.protocol" . }}{{ if .Values.tls.requireClientCertificate }} with client certificates{{ end -}}
{{- end -}}

{{/* The enabled protections, by their names in removeSecurity. */}}
{{- define "ringlog.protections" -}}
{{- $tls := .Values.tls -}}
{{- list (and .Values.sasl.enabled "sasl") (and $tls.enabled "tls") (and $tls.requireClientCertificate "certificates") | compact | toJson -}}
{{- end -}}

{{/* Each founding pod by id and name, never the service. */}}
{{- define "ringlog.peers" -}}
{{- $pool := include "ringlog.pools" . | fromJsonArray | first -}}
{{- $firstID := eq $pool.role "controller" | ternary 1000 0 -}}
{{- range until (.Values.controller.replicaCount | default (min 3 $pool.replicaCount) | int) -}}
{{- if . }},{{ end }}{{ add $firstID . }}@{{ $pool.name }}-{{ . }}.{{ $pool.name }}.$(POD_NAMESPACE).svc:9093
{{- end -}}
{{- end -}}

{{/* The external address of each broker. */}}
{{- define "ringlog.externalAddresses" -}}
{{- $access := .Values.externalAccess -}}
{{- range until (int .Values.broker.replicaCount) -}}
  {{- $host := "$(HOST_IP)" -}}
  {{- if $access.domain -}}
    {{- $host = printf "%s-%d.%s" (include "ringlog.fullname" $) . $access.domain -}}
  {{- else if lt . (len $access.hosts) -}}
    {{- $host = index $access.hosts . -}}
  {{- end }}
- "{{ $host }}:{{ eq $access.type "NodePort" | ternary (add $access.firstNodePort .) $access.port }}"
{{- end -}}
{{- end -}}
