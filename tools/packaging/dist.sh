#!/usr/bin/env bash
# Writes release archives, Debian packages, container images and their checksums to dist/.
# VERSION, PLATFORMS, DIST, CA_BUNDLE, GO and NFPM override the defaults below.
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
export COPYFILE_DISABLE=1 # tar on macOS would add ._ files

go=${GO:-go}
dist=${DIST:-dist}
nfpm=${NFPM:-$go run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0}
VERSION=${VERSION:-$(cat cmd/ringlog/VERSION)}
export VERSION=${VERSION#v}

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
rm -f "$dist"/ringlog_*.{tar.gz,deb,oci.tar} "$dist/SHA256SUMS"
mkdir -p "$dist" "$stage/completions" "$stage/manual"

# Debian's own bundle would include the private authorities of this machine.
authorities=(/usr/share/ca-certificates/mozilla/*.crt)
[ -f "${authorities[0]}" ] || authorities=(/etc/ssl/cert.pem)
[ -z "${CA_BUNDLE:-}" ] || authorities=("$CA_BUNDLE")
cat "${authorities[@]}" >"$stage/ca.crt" || { echo "Set CA_BUNDLE to the PEM file that the image should trust." >&2; exit 1; }

# The manual keeps the layout of the source tree, and includes the files that it links to.
tar -chf - ./*.md docs monitoring/{alerts.yaml,dashboard.json} tools/packaging/{helm,kubernetes.yaml,seccomp.json} |
  tar -xf - -C "$stage/manual" --no-same-owner --no-same-permissions
grep -rHoE --include='*.md' '\]\([^)#: ]+' ./*.md docs | sed 's|[^/]*:](||' | sort -u | while read -r target; do
  if [ -e "$target" ] && [ ! -e "$stage/manual/$target" ]; then
    mkdir -p "$(dirname "$stage/manual/$target")"
    cp -R "$target" "$stage/manual/$target"
  fi
done

make -s release RELEASE="$stage/ringlog"
for shell in bash zsh fish; do
  "$stage/ringlog" completion "$shell" >"$stage/completions/ringlog.$shell"
done

for platform in ${PLATFORMS:-linux/amd64 linux/arm64 darwin/arm64}; do
  os=${platform%/*} arch=${platform#*/}
  name=ringlog_${VERSION}_${os}_$arch
  echo "building $name"
  GOOS=$os GOARCH=$arch make -s release RELEASE="$stage/$name/ringlog" RELEASE_VERSION="v$VERSION"
  cp -R "$stage/manual/." "$stage/completions" tools/packaging/ringlog.{toml,service} tools/packaging/kubernetes.yaml "$stage/$name/"
  tar -C "$stage" -czf "$dist/$name.tar.gz" "$name"
  if [ "$os" = linux ]; then
    ARCH=$arch STAGE=$stage/$name MANUAL=$stage/manual $nfpm package --config tools/packaging/nfpm.yaml --target "$dist/ringlog_${VERSION}_$arch.deb"
    CGO_ENABLED=0 "$go" run -trimpath ./tools/packaging/ociimage -version "$VERSION" -arch "$arch" -binary "$stage/$name/ringlog" \
      -certificates "$stage/ca.crt" -config tools/packaging/container.toml >"$dist/$name.oci.tar"
  fi
done

cd "$dist"
if command -v sha256sum >/dev/null; then sha256sum ringlog_*; else shasum -a 256 ringlog_*; fi >SHA256SUMS
