#!/usr/bin/env bash
# Installs, by package name, the clients that the end-to-end tests drive the
# broker with, what the scripts that make tables read JSON with, and what makes the
# file systems whose power is cut. Does nothing when they are there.
set -euo pipefail

missing=()
need() { # command, package
  command -v "$1" >/dev/null || missing+=("$2")
}
need kcat kcat
need curl curl
[ "$(uname -s)" != Linux ] || need chromium chromium # for the console
need gcc build-essential # the race detector needs cgo
if [ "$(uname -s)" = Linux ] && [ "$(id -u)" = 0 ]; then # nobody else may mount
  need mkfs.ext4 e2fsprogs
  need mkfs.xfs xfsprogs
  need ip iproute2
  need nft nftables
  need nsenter util-linux
fi

# Prometheus checks the alerts and the dashboard. Only its two programs are taken out of Debian's package, into bin:
# installed as a whole it would start a server of its own.
take_prometheus() {
  local into
  into=$(mktemp -d)
  (cd "$into" && { apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }; } && dpkg -x prometheus_*.deb .) >/dev/null 2>&1 &&
    mkdir -p "$bin" && cp "$into/usr/bin/prometheus" "$into/usr/bin/promtool" "$bin/" ||
    echo "Prometheus cannot be had; the tests that ask it are left out." >&2
  rm -rf "$into"
}
bin=$(cd "$(dirname "$0")/.." && pwd)/bin
if ! command -v promtool >/dev/null && [ ! -x "$bin/promtool" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  take_prometheus
fi
[ ${#missing[@]} -gt 0 ] || exit 0

if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  export DEBIAN_FRONTEND=noninteractive
  apt-get install -qq -y "${missing[@]}" >/dev/null 2>&1 ||
    { apt-get update -qq && apt-get install -qq -y "${missing[@]}" >/dev/null; }
  exit 0
fi

echo "The end-to-end tests need: ${missing[*]}." >&2
echo "Install them with your package manager (Debian: apt-get install ${missing[*]}; macOS: brew install ${missing[*]}), then run this again." >&2
exit 1
