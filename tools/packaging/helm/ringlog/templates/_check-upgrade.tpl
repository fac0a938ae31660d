{{/*
Compares the values with the StatefulSets, and with the volume claims, which outlive a release.
lookup finds nothing in `helm template`.
*/}}
{{- define "ringlog.checkUpgrade" -}}
{{- $name := include "ringlog.fullname" . -}}
{{- $controllerName := print $name "-controller" -}}
{{- $broker := .Values.broker -}}

{{- $brokers := 0 }}{{ $controllers := 0 }}{{ $disks := 0 }}{{ $sets := dict -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
  {{- $parts := splitList "-" .metadata.name -}}
  {{- if regexMatch (printf "^data\\d*-%s-\\d+$" $name) .metadata.name -}}
    {{- $brokers = last $parts | atoi | add1 | max $brokers -}}
    {{- $disks = first $parts | trimPrefix "data" | atoi | add1 | max $disks -}}
  {{- else if regexMatch (printf "^data-%s-\\d+$" $controllerName) .metadata.name -}}
    {{- $controllers = last $parts | atoi | add1 | max $controllers -}}
  {{- end -}}
{{- end -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- $_ := set $sets .metadata.name . -}}
  {{- if eq .metadata.name $name -}}
    {{- $brokers = max $brokers .spec.replicas -}}
    {{- $disks = max $disks (len .spec.volumeClaimTemplates) -}}
  {{- else if eq .metadata.name $controllerName -}}
    {{- $controllers = .spec.replicas | default $controllers -}}
  {{- end -}}
{{- end -}}

{{- if not (hasKey $sets $name) }}{{ range $other, $set := omit $sets $controllerName -}}
  {{- $annotations := $set.metadata.annotations | default dict -}}
  {{- if and (hasKey $annotations "ringlog/volume-size") (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) -}}
    {{- fail (printf "renaming %s to %s would replace the cluster with an empty one: restore nameOverride and fullnameOverride" $other $name) -}}
  {{- end -}}
{{- end }}{{ end -}}
{{- if and (or $brokers $controllers) (ne (int $controllers) (int .Values.controller.replicaCount)) -}}
  {{- fail (printf "controller.replicaCount must stay %d: the existing volumes belong to that layout" $controllers) -}}
{{- end -}}
{{- range untilStep (int $broker.replicaCount) (int $brokers) 1 -}}
  {{- if not (has (toString .) (toStrings $broker.decommissioned)) -}}
    {{- fail (printf "broker.replicaCount would remove broker %d: first run `ringlog cluster decommission %d`, then add it to broker.decommissioned" . .) -}}
  {{- end -}}
{{- end -}}
{{- range untilStep (int $broker.persistence.disks) (int $disks) 1 -}}
  {{- if not (has (toString .) (toStrings $broker.persistence.drained)) -}}
    {{- fail (printf "broker.persistence.disks would remove disk %d: first run `ringlog disk drain /var/lib/ringlog-%d` for every broker, then add it to broker.persistence.drained" . .) -}}
  {{- end -}}
{{- end -}}

{{- /* Helm drops all earlier values if an upgrade has only --set, and so does a reinstallation. */ -}}
{{- if or $brokers $controllers -}}
  {{- $allowed := include "ringlog.protections" . | fromJsonArray | concat (keys .Values.removeSecurity) -}}
  {{- range lookup "v1" "ConfigMap" .Release.Namespace (print $name "-security") | dig "data" "enabled" "[]" | fromJsonArray -}}
    {{- if not (has . $allowed) -}}
      {{- fail (printf "these values would turn off %s for the existing data: pass all of the release's values, or set removeSecurity.%s to a number above any that it had before" . .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- /* The Service stays while the StatefulSet is replaced for a change of disks. */ -}}
{{- with lookup "v1" "Service" .Release.Namespace $name -}}
  {{- $old := dig "annotations" "ringlog/security" "PLAINTEXT" .metadata -}}
  {{- $new := include "ringlog.security" $ -}}
  {{- if and (ne $old $new) (ne $.Values.updateStrategy.type "OnDelete") -}}
    {{- fail (printf "tls and sasl would change from %s to %s, which needs a restart of all nodes together. If you intend that, set updateStrategy.type=OnDelete and then delete all pods" $old $new) -}}
  {{- end -}}
{{- end -}}

{{- range $pool := include "ringlog.pools" . | fromJsonArray }}{{ with get $sets $pool.name -}}
  {{- $claim := (first .spec.volumeClaimTemplates).spec -}}
  {{- /* Kubernetes rewrites 1024Gi as 1Ti, so the annotation has the original spelling. */ -}}
  {{- $sizes := list $claim.resources.requests.storage (dig "annotations" "ringlog/volume-size" "" .metadata) -}}
  {{- $wanted := $pool.persistence -}}
  {{- if not (and (has $wanted.size $sizes) (eq (get $claim "storageClassName") (trimPrefix "-" $wanted.storageClass)) (eq (len .spec.volumeClaimTemplates) (int ($wanted.disks | default 1)))) -}}
    {{- fail (printf "%s.persistence differs from the StatefulSet, whose volumes are immutable. If you intend that, first run `kubectl -n %s delete statefulset %s --cascade=orphan`, which keeps the pods. docs/operating/kubernetes.md has the further steps" $pool.role $.Release.Namespace $pool.name) -}}
  {{- end -}}
{{- end }}{{ end -}}

{{- /*
The default policy admits only this namespace, so it must not replace a wider one, or none, unless the values name the clients.
With --reuse-values, the values of a chart before 0.9.0 lack clientNamespaces, and their enabled=false may be that chart's default.
*/ -}}
{{- $policy := .Values.networkPolicy -}}
{{- if and (lookup "v1" "Service" .Release.Namespace $name) (not (or $policy.clientNamespaces $policy.kafkaFrom)) -}}
  {{- $choices := printf "Add --set 'networkPolicy.enabled=true,networkPolicy.clientNamespaces={%s}' and list all namespaces that have clients, or {*} for every source" .Release.Namespace -}}
  {{- if $policy.enabled -}}
    {{- if lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace $name | dig "metadata" "annotations" "ringlog/clients" "" | ne "local" -}}
      {{- fail (printf "the NetworkPolicy would cut off clients in other namespaces. %s. For no policy, set networkPolicy.enabled=false" $choices) -}}
    {{- end -}}
  {{- else if not (hasKey $policy "clientNamespaces") -}}
    {{- fail (printf "the reused values have no NetworkPolicy, which is now the default. %s. For no policy, add --set-json 'networkPolicy.clientNamespaces=[]'" $choices) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
