#!/usr/bin/env bash
# Installs what test/deploytest needs: Podman from Debian, and in bin/deploy nfpm and a Debian root file
# system with systemd. Needs root.
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
  echo "The deployment tests need root on Debian." >&2
  exit 1
fi

missing=()
for package in podman podman-compose runc netavark aardvark-dns catatonit iptables iproute2 mmdebstrap ca-certificates; do
  [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
done
if [ ${#missing[@]} -gt 0 ]; then
  install=(env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}")
  "${install[@]}" >/dev/null 2>&1 || { apt-get update -qq && "${install[@]}" >/dev/null; }
fi

mkdir -p bin/deploy
if [ ! -f bin/deploy/debian.tar ]; then
  mmdebstrap --quiet --variant=essential --include=systemd,passwd "$(. /etc/os-release && echo "$VERSION_CODENAME")" bin/deploy/partial.tar </dev/null
  mv bin/deploy/partial.tar bin/deploy/debian.tar
fi

# The tests have no network.
"${GO:-go}" mod download
[ -x bin/deploy/nfpm ] ||
  CGO_ENABLED=0 GOBIN=$PWD/bin/deploy "${GO:-go}" install -trimpath "$(grep -o 'github.com/goreleaser/nfpm[^}]*' tools/packaging/dist.sh)"
