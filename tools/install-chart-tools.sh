#!/usr/bin/env bash
# Installs what test/charttest needs into bin/chart. Helm, Kubernetes and CoreDNS come from PATH, or else from
# conda-forge. The container runtime comes from Debian.
set -euo pipefail
cd "$(dirname "$0")/.."
to=$PWD/bin/chart go=${GO:-go}
mkdir -p "$to"

for tool in helm kubectl kube-{apiserver,controller-manager,scheduler,proxy} kubelet etcd coredns; do
  [ -x "$to/$tool" ] && continue
  if ! found=$(PATH=$PATH:$to/conda/bin command -v $tool); then
    command -v micromamba >/dev/null || { echo "The chart's tests need $tool, or micromamba to install it." >&2 && exit 1; }
    micromamba create -qy -p "$to/conda" -c conda-forge kubernetes-helm=4 kubernetes-{client,server,node}=1.34 etcd coredns
    found=$to/conda/bin/$tool
  fi
  ln -sf "$found" "$to/$tool"
done
[ -x "$to/kubeconform" ] || GOBIN=$to "$go" install github.com/yannh/kubeconform/cmd/kubeconform@v0.8.0

# The node needs root on Debian; rendering the chart does not. The runtime's packages are only unpacked, because
# installing containerd would start a service and remove Docker's own.
if [ ! -d "$to/debian" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  apt-get update -qq
  command -v nft >/dev/null || apt-get install -qq -y --no-install-recommends nftables
  stage=$(mktemp -d "$to/unpacking.XXXXXX")
  (cd "$stage" && apt-get download -qq containerd runc containernetworking-plugins)
  for package in "$stage"/*.deb; do
    dpkg-deb --extract "$package" "$stage/root"
  done
  mv "$stage/root" "$to/debian"
  rm -r "$stage"
fi

# The source of the release that the tests upgrade from, 0.9.0. They have no network, and skip that in a shallow clone.
release=c0ae8bc8
if [ ! -d "$to/$release" ] && git cat-file -e "$release^{commit}" 2>/dev/null; then
  stage=$(mktemp -d "$to/unpacking.XXXXXX")
  git archive $release | tar -xof - -C "$stage"
  "$go" mod download -C "$stage"
  mv "$stage" "$to/$release"
fi

# Offline schemas for kubeconform, which reject unknown fields.
[ -d "$to/schemas" ] && exit
command -v jq >/dev/null || { apt-get update -qq && apt-get install -qq -y jq; }
module() { (cd / && "$go" mod download -json "$1") | jq -er .Dir; }
kubernetes=$(module k8s.io/kubernetes@v1.35.0)
operator=$(module github.com/prometheus-operator/prometheus-operator@v0.96.0)
strict='walk(if type != "object" then .
  elif .format == "int-or-string" then {type: ["string", "integer"]}
  elif .type == "object" and .properties then .additionalProperties = false
  else . end)'
mkdir -p "$to/partial"
cd "$to/partial"
jq -c "{definitions} | $strict" "$kubernetes/api/openapi-spec/swagger.json" >definitions.json
for type in core.v1.{Service,ConfigMap} apps.v1.StatefulSet policy.v1.PodDisruptionBudget networking.v1.NetworkPolicy; do
  kind=${type##*.}
  jq -c ". + .definitions[\"io.k8s.api.$type\"]" definitions.json >"${kind,,}.json"
done
for kind in servicemonitor prometheusrule; do
  jq -c ".spec.versions[0].schema.openAPIV3Schema | $strict" "$operator/jsonnet/prometheus-operator/${kind}s-crd.json" >$kind.json
  cat "$operator/jsonnet/prometheus-operator/${kind}s-crd.json"
done >crds.json
mv "$to/partial" "$to/schemas"
