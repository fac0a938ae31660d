{{/* The pod's spec. Takes the root context and a pool. */}}
{{- define "ringlog.pod" -}}
{{- $root := first . }}{{ $pool := last . }}{{ $values := $root.Values -}}
{{- $broker := eq $pool.role "broker" -}}

{{- $selector := dict "matchLabels" $pool.selector -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
{{- $apart := dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term) -}}
{{- if eq $pool.podAntiAffinityPreset "soft" -}}
  {{- $apart = dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) -}}
{{- end -}}
{{- $spread := $pool.topologySpreadConstraints -}}
{{- if $values.rack.enabled -}}
  {{- $spread = append $spread (dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" $values.rack.whenUnsatisfiable "labelSelector" $selector) -}}
{{- end -}}

{{- $volumes := $values.extraVolumes -}}
{{- $mounts := concat (include "ringlog.disks" $pool | fromYamlArray) $values.extraVolumeMounts -}}
{{- if $values.tls.enabled -}}
  {{- $volumes = append $volumes (dict "name" "tls" "secret" (dict "secretName" $values.tls.existingSecret)) -}}
  {{- $mounts = append $mounts (dict "name" "tls" "mountPath" "/etc/ringlog/tls" "readOnly" true) -}}
{{- end -}}
{{- if and $broker (or $values.tls.enabled $values.sasl.enabled) -}}
  {{- $volumes = append $volumes (dict "name" "client" "configMap" (dict "name" (print $pool.name "-client"))) -}}
  {{- $mounts = append $mounts (dict "name" "client" "mountPath" "/etc/ringlog/client" "readOnly" true) -}}
{{- end -}}
{{- if and $broker $values.rack.enabled -}}
  {{- /* The kubelet rejects an empty variable in subPathExpr, so no broker starts without its rack. */ -}}
  {{- $volumes = append $volumes (dict "name" "zone-check" "emptyDir" dict) -}}
  {{- $mounts = append $mounts (dict "name" "zone-check" "mountPath" "/zone-check" "subPathExpr" "$(ZONE_LABEL)") -}}
{{- end -}}

terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds }}
enableServiceLinks: false
automountServiceAccountToken: false
affinity: {{- set $pool.affinity "podAntiAffinity" ($pool.affinity.podAntiAffinity | default $apart) | toYaml | nindent 2 }}
{{- $optional := dict "securityContext" $values.podSecurityContext "topologySpreadConstraints" $spread "volumes" $volumes }}
{{- range $field, $value := merge $optional (pick $pool "nodeSelector" "tolerations" "priorityClassName") (pick $values "imagePullSecrets" "serviceAccountName") }}
  {{- if $value }}{{ dict $field $value | toYaml | nindent 0 }}{{ end }}
{{- end }}
containers:
  - name: ringlog
    image: {{ $values.image.repository }}{{ with $values.image.tag }}:{{ . }}{{ end }}{{ with $values.image.digest }}@{{ . }}{{ end }}
    {{- with $values.image.pullPolicy }}
    imagePullPolicy: {{ . }}
    {{- end }}
    args: {{- include "ringlog.args" . | nindent 6 }}
    env: {{- include "ringlog.env" . | nindent 6 }}
      {{- with $values.extraEnvVars }}{{ toYaml . | nindent 6 }}{{ end }}
    ports:
      {{- range $name := list "kafka" "peer" "admin" }}{{ with get $pool.ports $name }}
      - {name: {{ $name }}, containerPort: {{ . }}}
      {{- end }}{{ end }}
      {{- if and $broker $values.externalAccess.enabled }}
      - {name: external, containerPort: 9094}
      {{- end }}
    # Passes during recovery and without a quorum, so no startup probe is needed.
    livenessProbe:
      httpGet: {path: /livez, port: admin{{ if $values.tls.enabled }}, scheme: HTTPS{{ end }}}
      {{- toYaml $values.livenessProbe | nindent 6 }}
      {{- $grace := int $values.terminationGracePeriodSeconds }}
      # A process that hangs does not respond to the preStop hook either, and must not get the time for that wait.
      terminationGracePeriodSeconds: {{ min $grace 60 }}
    # Rollouts and evictions wait until this pod's replicas are in sync. Another pod's failure does not affect it.
    readinessProbe:
      httpGet: {path: /insyncz, port: admin{{ if $values.tls.enabled }}, scheme: HTTPS{{ end }}}
      {{- toYaml $values.readinessProbe | nindent 6 }}
    # A changed template, as in a rollback, deletes the highest pod even while another is down. This delays its stop.
    # The hook runs in the container, because only a caller there may announce a stop to the other nodes.
    lifecycle:
      preStop:
        exec:
          command: [ringlog, ready, --stop-wait={{ max (sub $grace 60) (div $grace 2) }}s]
    resources: {{- toYaml $pool.resources | nindent 6 }}
    securityContext: {{- toYaml $values.containerSecurityContext | nindent 6 }}
    volumeMounts: {{- toYaml $mounts | nindent 6 }}
{{- end -}}
