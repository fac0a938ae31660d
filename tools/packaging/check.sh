#!/usr/bin/env bash
# After `make dist`: checks that a broker from the archive, from the .deb and from `make install`
# in a clone serves kcat as a non-root user. Needs Linux, dpkg and kcat. PORT is the port to use.
set -euo pipefail
cd "$(dirname "$0")/../.."
address=127.0.0.1:${PORT:-19192} arch=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT
unprivileged=()

(cd dist && sha256sum --quiet --check SHA256SUMS)
mkdir "$work/archive"
tar -xzf dist/*_linux_"$arch".tar.gz -C "$work/archive" --strip-components 1
dpkg --extract dist/*_"$arch".deb "$work/deb"
git clone --quiet "file://$PWD" "$work/clone"
make -s -C "$work/clone" install PREFIX="$work/prefix"
if [ "$(id -u)" = 0 ]; then
  chown 65534 "$work"
  unprivileged=(setpriv --reuid 65534 --regid 65534 --clear-groups)
fi

cd "$work"
for binary in archive/ringlog deb/usr/bin/ringlog prefix/bin/ringlog; do
  "${unprivileged[@]}" "$binary" serve --kafka-addr "$address" --admin-addr off --memory 256MiB --log-level warn &
  "$binary" topic create check -b "$address" --wait 60s >/dev/null
  echo "$binary" | kcat -b "$address" -P -t check
  [ "$(kcat -b "$address" -C -t check -e -q)" = "$binary" ]
  kill $!
  wait $!
  rm -rf data
  echo "ok $binary"
done
