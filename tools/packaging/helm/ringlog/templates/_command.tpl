{{/*
The arguments and variables of a node; each takes the root context and a pool.
Settings are arguments and not a shared ConfigMap, so a bad value stops at the first pod of a rollout.
The kubelet expands $(NAME). The broker resolves ${env:NAME}, which keeps secrets out of its arguments.
*/}}
{{- define "ringlog.args" -}}
{{- $root := first . }}{{ $pool := last . }}{{ $values := $root.Values -}}
{{- $broker := eq $pool.role "broker" -}}
{{- $host := printf "$(POD_NAME).%s.$(POD_NAMESPACE).svc" $pool.name -}}
{{- $protocol := include "ringlog.protocol" $root -}}
{{- $external := $values.externalAccess.enabled -}}
{{- $named := or $external (ne $protocol "PLAINTEXT") -}}
- serve
- --node-id={{ if not $broker }}100{{ end }}$(POD_INDEX)
- --data-dir={{ range $i, $disk := include "ringlog.disks" $pool | fromYamlArray }}{{ if $i }},{{ end }}{{ $disk.mountPath }}{{ end }}
{{- if $broker }}
- --kafka-addr={{ if $named }}INTERNAL://{{ end }}0.0.0.0:9092{{ if $external }},EXTERNAL://0.0.0.0:9094{{ end }}
- --advertised-addr={{ if $named }}INTERNAL://{{ end }}{{ $host }}:9092{{ if $external }},EXTERNAL://${env:EXTERNAL_ADDRESS_$(POD_INDEX)}{{ end }}
{{- end }}
- --peer-addr=0.0.0.0:9093
- --peer-advertise={{ $host }}:9093
- --peers={{ include "ringlog.peers" $root }}
- --admin-addr=0.0.0.0:9644
- --admin-allow-remote
{{- /* The nodes check this themselves, because a rollback skips the chart's checks. */}}
{{- if not $values.keepSecurity }}
- --set=ringlog.keep.security=false
{{- else if or $values.tls.enabled $values.sasl.enabled }}
- --set=ringlog.keep.security=true
{{- end }}
{{- $approvals := list }}
{{- range $kind, $number := $values.removeSecurity }}{{ $approvals = append $approvals (printf "%s:%d" $kind (int64 $number)) }}{{ end }}
{{- with and $values.keepSecurity $approvals }}
- --set=ringlog.remove.security={{ join "," . }}
{{- end }}
{{- if $values.controller.replicaCount }}
- --set=process.roles={{ $pool.role }}
{{- end }}
{{- if and $broker $values.rack.enabled }}
- --set=broker.rack=$(ZONE_LABEL)
{{- end }}
{{- if or $external $values.sasl.enabled $values.secretConfig }}
- --set=config.providers=env
- --set=config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
{{- end }}
{{- if $named }}
- --set=listener.security.protocol.map={{ "INTERNAL:*,EXTERNAL:*,PEER:*,ADMIN:*" | replace "*" $protocol }}
{{- end }}
{{- if $values.tls.enabled }}
- --admin-strict
- --set=ssl.keystore.location=/etc/ringlog/tls/tls.crt
- --set=ssl.key.location=/etc/ringlog/tls/tls.key
- --set=ssl.truststore.location=/etc/ringlog/tls/ca.crt
- --set=listener.name.peer.ssl.client.auth=required
{{- end }}
{{- if $values.tls.requireClientCertificate }}
  {{- if $broker }}
- --set=listener.name.internal.ssl.client.auth=required
  {{- end }}
  {{- if and $broker $external }}
- --set=listener.name.external.ssl.client.auth=required
  {{- end }}
  {{- /* Probes have no certificate, so the handshake cannot require one. */}}
- --set=listener.name.admin.ssl.client.auth=requested
- --admin-require-cert
{{- end }}
{{- if $values.sasl.enabled }}
- --set=sasl.enabled.mechanisms={{ join "," $values.sasl.mechanisms }}
- --set=listener.name.peer.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="ringlog-peer" password="${env:PEER_PASSWORD}";
- --set=ringlog.bootstrap.user=admin:${env:ADMIN_PASSWORD}
{{- end }}
{{- if or $values.sasl.enabled $values.tls.requireClientCertificate }}
- --set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
- {{ $values.sasl.enabled | ternary (prepend $values.superUsers "User:admin") $values.superUsers | join ";" | print "--set=super.users=" | quote }}
{{- end }}
{{- range $name, $value := mergeOverwrite (deepCopy $values.config) $pool.config }}
{{- /* toJson prints a large number without an exponent. */}}
- {{ print "--set=" $name "=" (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
{{- end }}
{{- range $i, $name := keys $values.secretConfig | sortAlpha }}
- --set={{ $name }}=${env:SECRET_{{ $i }}}
{{- end }}
{{- end -}}

{{- define "ringlog.env" -}}
{{- $root := first . }}{{ $pool := last . }}{{ $values := $root.Values -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
- name: POD_INDEX
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
{{- if eq $pool.role "broker" }}
- {name: RINGLOG_MEMORY, value: {{ $pool.memory }}}
  {{- if $values.rack.enabled }}
- name: ZONE_LABEL
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- end }}
  {{- if $values.externalAccess.enabled }}
- name: HOST_IP
  valueFrom: {fieldRef: {fieldPath: status.hostIP}}
    {{- range $i, $address := include "ringlog.externalAddresses" $root | fromYamlArray }}
- {name: EXTERNAL_ADDRESS_{{ $i }}, value: {{ quote $address }}}
    {{- end }}
  {{- end }}
  {{- if or $values.tls.enabled $values.sasl.enabled }}
- {name: RINGLOG_BROKERS, value: "$(POD_NAME).{{ $pool.name }}.$(POD_NAMESPACE).svc:9092"}
- {name: RINGLOG_COMMAND_CONFIG, value: /etc/ringlog/client/client.properties}
  {{- end }}
  {{- if $values.tls.enabled }}
- {name: RINGLOG_ADMIN, value: "https://$(POD_NAME).{{ $pool.name }}.$(POD_NAMESPACE).svc:9644"}
  {{- end }}
{{- end }}
{{- if $values.sasl.enabled }}
- name: ADMIN_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ quote $values.sasl.existingSecret }}, key: admin-password}}
- name: PEER_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ quote $values.sasl.existingSecret }}, key: peer-password}}
{{- end }}
{{- range $i, $name := keys $values.secretConfig | sortAlpha }}
- name: SECRET_{{ $i }}
  valueFrom: {secretKeyRef: {{ get $values.secretConfig $name | toJson }}}
{{- end }}
{{- end -}}
