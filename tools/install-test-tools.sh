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
[ "$(uname -s)" != Linux ] || need certutil libnss3-tools # gives Chromium a client certificate
[ "$(uname -s)" != Linux ] || need tsc node-typescript # checks the types of its scripts
need gcc build-essential # the race detector needs cgo
if [ "$(uname -s)" = Linux ] && [ "$(id -u)" = 0 ]; then # nobody else may mount
  need mkfs.ext4 e2fsprogs
  need mkfs.xfs xfsprogs
  need mkfs.btrfs btrfs-progs
  need ip iproute2
  need nft nftables
  need nsenter util-linux
fi

# Extracts programs from a Debian package into bin. Installing the package would start a server.
extract() { # package, paths
  local package=$1 program=${2##*/} into
  shift
  if command -v "$program" >/dev/null || [ -x "$bin/$program" ] || [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    return
  fi
  into=$(mktemp -d)
  (cd "$into" && { apt-get download -qq "$package" || { apt-get update -qq && apt-get download -qq "$package"; }; } &&
    dpkg -x "$package"_*.deb . && mkdir -p "$bin" && cp "$@" "$bin/") >/dev/null 2>&1 ||
    echo "Cannot download $package; the tests that need it are skipped." >&2
  rm -rf "$into"
}
bin=$(cd "$(dirname "$0")/.." && pwd)/bin
extract prometheus usr/bin/promtool usr/bin/prometheus # checks the alerts and the dashboard
extract nginx usr/sbin/nginx                           # a proxy for the console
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
