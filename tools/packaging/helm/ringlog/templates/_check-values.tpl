{{/* Rejects combinations that values.schema.json cannot explain. */}}
{{- define "ringlog.checkValues" -}}
{{- $tls := .Values.tls }}{{ $sasl := .Values.sasl }}{{ $broker := .Values.broker -}}
{{- $authenticated := or $sasl.enabled $tls.requireClientCertificate -}}

{{- if not (include "ringlog.fullname" . | regexMatch "^[a-z]([a-z0-9-]{0,39}[a-z0-9])?$") -}}
  {{- fail "the name must be a DNS label of at most 41 characters: set fullnameOverride" -}}
{{- end -}}
{{- range $name, $section := pick .Values "tls" "sasl" -}}
  {{- if eq .enabled (empty .existingSecret) -}}
    {{- fail (printf "set both %s.enabled and %s.existingSecret, or neither" $name $name) -}}
  {{- end -}}
{{- end -}}
{{- if and $tls.requireClientCertificate (not $tls.enabled) -}}
  {{- fail "tls.requireClientCertificate needs tls.enabled" -}}
{{- end -}}
{{- if and .Values.superUsers (not $authenticated) -}}
  {{- fail "superUsers needs sasl.enabled or tls.requireClientCertificate" -}}
{{- else if and $authenticated (not (or $sasl.enabled .Values.superUsers)) -}}
  {{- fail "nobody could create ACLs: list a certificate's subject in superUsers" -}}
{{- end -}}
{{- if not (has "SCRAM-SHA-512" $sasl.mechanisms) -}}
  {{- fail "sasl.mechanisms must include SCRAM-SHA-512, which commands in the pods use" -}}
{{- end -}}
{{- if and (without $sasl.mechanisms "SCRAM-SHA-256" "SCRAM-SHA-512") (not (and $sasl.enabled $tls.enabled)) -}}
  {{- fail "sasl.mechanisms other than SCRAM need sasl.enabled and tls.enabled" -}}
{{- end -}}
{{- with .Values.metrics.serviceMonitor -}}
  {{- if and .enabled $authenticated (not .existingSecret) -}}
    {{- fail "the admin port needs a login: set metrics.serviceMonitor.existingSecret" -}}
  {{- end -}}
{{- end -}}
{{- with .Values.networkPolicy -}}
  {{- if and (or .clientNamespaces .kafkaFrom .adminFrom) (not .enabled) }}{{ fail "clientNamespaces, kafkaFrom and adminFrom need networkPolicy.enabled=true" }}{{ end -}}
{{- end -}}

{{- with .Values.externalAccess }}{{ if .enabled -}}
  {{- if not (or $authenticated .allowAnonymous) -}}
    {{- fail "externalAccess would admit anybody: set sasl.enabled, tls.requireClientCertificate or externalAccess.allowAnonymous" -}}
  {{- else if or (and .domain .hosts) (not (or .domain .hosts (eq .type "NodePort"))) -}}
    {{- fail "set either externalAccess.domain or externalAccess.hosts" -}}
  {{- else if and .hosts (lt (len .hosts) (int $broker.replicaCount)) -}}
    {{- fail "externalAccess.hosts needs an entry for each broker" -}}
  {{- else if and (ne .type "NodePort") (ne (len .hosts) (len (uniq .hosts))) -}}
    {{- fail "externalAccess.hosts gives two brokers the same address" -}}
  {{- else if and .loadBalancerSourceRanges (ne .type "LoadBalancer") -}}
    {{- fail "externalAccess.loadBalancerSourceRanges needs the type LoadBalancer" -}}
  {{- end -}}
{{- end }}{{ end -}}

{{- if and .Values.rack.enabled (not .Values.rack.podsHaveZoneLabel) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) -}}
  {{- fail "rack.enabled needs the label topology.kubernetes.io/zone on pods, which Kubernetes sets from 1.35. If a feature gate or a webhook sets it, set rack.podsHaveZoneLabel" -}}
{{- end -}}

{{- /* The budget fills as records arrive, so the kernel would kill the broker long after a successful rollout. */ -}}
{{- $limit := dig "resources" "limits" "memory" 0 $broker -}}
{{- with include "ringlog.quantityBytes" $limit | float64 -}}
  {{- /* Unlike Kubernetes, the broker reads G as GiB. */ -}}
  {{- $budget := regexReplaceAll "([MGT])(iB)?$" (nospace $broker.memory) "${1}i" | trimSuffix "B" | include "ringlog.quantityBytes" -}}
  {{- if gt (addf $budget (mul 128 1024 1024)) . -}}
    {{- fail (printf "broker.memory (%s) leaves less than 128Mi of broker.resources.limits.memory (%s) for the rest of the process: set it to about half of the limit" $broker.memory (toJson $limit | trimAll "\"")) -}}
  {{- end -}}
{{- end -}}

{{- /* A stale entry would approve a later mistake. */ -}}
{{- range $broker.decommissioned -}}
  {{- if lt (int .) (int $broker.replicaCount) }}{{ fail (printf "broker.decommissioned lists %v, which broker.replicaCount still includes" .) }}{{ end -}}
{{- end -}}
{{- range $broker.persistence.drained -}}
  {{- if lt (int .) (int $broker.persistence.disks) }}{{ fail (printf "broker.persistence.drained lists %v, which broker.persistence.disks still includes" .) }}{{ end -}}
{{- end -}}

{{- range .Values.extraEnvVars -}}
  {{- if regexMatch "^(RINGLOG_|KAFKA_|EXTERNAL_ADDRESS_|(SECRET_\\d+|POD_(NAME|NAMESPACE|INDEX)|(ADMIN|PEER)_PASSWORD|ZONE_LABEL|HOST_IP)$)" .name -}}
    {{- fail (printf "extraEnvVars: %s is reserved; put settings in config or secretConfig" .name) -}}
  {{- end -}}
{{- end -}}
{{- range .Values.extraVolumeMounts -}}
  {{- if clean .mountPath | hasPrefix "/var/lib/ringlog" }}{{ fail (printf "extraVolumeMounts: %s would hide stored data" .mountPath) }}{{ end -}}
{{- end -}}
{{- end -}}
