{{/* Rejects settings that are unknown, contain a secret or would override the chart. Other spellings of a name count as unknown. */}}
{{- define "ringlog.checkSettings" -}}
{{- $known := regexSplit "\\s+" (.Files.Get "files/settings.txt" | trim) -1 -}}
{{- $owners := dict
  "broker.persistence" "data-dir|log.dirs|metadata.log.dir"
  "broker.memory" "memory"
  "replicaCount" "(node|broker).id|process.roles|peers|controller.quorum.*"
  "rack" "broker.rack"
  "externalAccess, tls and sasl" "(kafka|advertised|peer|admin)-addr|peer-advertise|(advertised.)?listeners|listener.security.*|controller.listener.names|.*inter.broker.*|admin-(allow-remote|strict|require-cert)"
  "tls" "ssl.client.auth|ssl.key.location|ssl.(key|trust)store.*"
  "sasl" "sasl.enabled.mechanisms|ringlog.bootstrap.user|authorizer.class.name"
  "keepSecurity" "ringlog.keep.security"
  "removeSecurity" "ringlog.remove.security"
  "superUsers" "super.users"
-}}

{{- range $section, $settings := dict "config" .Values.config "broker.config" .Values.broker.config "controller.config" .Values.controller.config "secretConfig" .Values.secretConfig -}}
{{- range $name, $value := $settings -}}
  {{- $at := printf "%s: %s" $section $name -}}
  {{- $base := regexReplaceAll "^listener\\.name\\.(internal|external)\\.((plain|oauthbearer|gssapi|scram-sha-256|scram-sha-512)\\.)?" $name "" -}}
  {{- if hasPrefix "listener.name." $base -}}
    {{- fail (print $at " is not allowed: only the listeners internal and external take settings") -}}
  {{- else if not (has $base $known) -}}
    {{- fail (print $at " is not a name that `ringlog settings` lists") -}}
  {{- end -}}
  {{- /* A client listener may have its own certificate. */ -}}
  {{- $ownKey := and (ne $base $name) (hasPrefix "ssl.key" $base) -}}
  {{- range $owner, $pattern := $owners -}}
    {{- if and (regexMatch (printf "^(%s)$" $pattern) $base) (not $ownKey) }}{{ fail (print $at " is set by the chart; use " $owner) }}{{ end -}}
  {{- end -}}
  {{- range $prefix, $switch := dict "ssl." "tls" "sasl." "sasl" -}}
    {{- if and (hasPrefix $prefix $base) (not (get $.Values $switch).enabled) }}{{ fail (print $at " needs " $switch ".enabled") }}{{ end -}}
  {{- end -}}
  {{- if and (has $base (list "ringlog.discard.last.copies" "ringlog.lost.cluster.id")) (ne (toString $value) "false") (ne $.Values.updateStrategy.type "OnDelete") -}}
    {{- fail (print $at " gives up data and is meant for one startup: set updateStrategy.type=OnDelete, delete the affected pod, and then remove both") -}}
  {{- end -}}
  {{- if ne $section "secretConfig" -}}
    {{- if or (regexMatch "\\.(password|key|jaas.config)$" $base) (regexMatch "://[^/]*@|\\$\\(\\w*(PASSWORD|SECRET)" (toString $value)) -}}
      {{- fail (print $at " would put a secret in the pod's arguments; use secretConfig") -}}
    {{- else if hasKey $.Values.secretConfig $name -}}
      {{- fail (print $at " is also in secretConfig") -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
{{- if and .Values.controller.config (not .Values.controller.replicaCount) -}}
  {{- fail "controller.config needs dedicated controllers; use config" -}}
{{- end -}}
{{- end -}}
