#!/usr/bin/env bash
# Writes release archives, Debian packages and their checksums to dist/.
# VERSION, PLATFORMS, GO and NFPM override the defaults below.
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022

go=${GO:-go}
nfpm=${NFPM:-$go run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.43.0}
if [ -z "${VERSION:-}" ]; then
  VERSION=$(git describe --tags --match 'v[0-9]*' 2>/dev/null ||
    TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=0.0.0+%cd.%h 2>/dev/null ||
    echo 0.0.0)
fi
export VERSION=${VERSION#v}

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
rm -rf dist
mkdir -p dist "$stage/completions"
CGO_ENABLED=0 "$go" build -trimpath -o "$stage/ringlog" ./cmd/ringlog
for shell in bash zsh fish; do
  "$stage/ringlog" completion "$shell" >"$stage/completions/ringlog.$shell"
done

for platform in ${PLATFORMS:-linux/amd64 linux/arm64 darwin/arm64}; do
  os=${platform%/*} arch=${platform#*/}
  name=ringlog_${VERSION}_${os}_$arch
  echo "building $name"
  CGO_ENABLED=0 GOOS=$os GOARCH=$arch "$go" build -trimpath \
    -ldflags "-s -w -X main.releaseVersion=v$VERSION" -o "$stage/$name/ringlog" ./cmd/ringlog
  cp -R ./*.md docs "$stage/completions" tools/packaging/ringlog.{toml,service} tools/packaging/kubernetes.yaml "$stage/$name/"
  tar -C "$stage" -czf "dist/$name.tar.gz" "$name"
  if [ "$os" = linux ]; then
    ARCH=$arch STAGE=$stage/$name $nfpm package --config tools/packaging/nfpm.yaml --target "dist/ringlog_${VERSION}_$arch.deb"
  fi
done

cd dist
if command -v sha256sum >/dev/null; then sha256sum ringlog_*; else shasum -a 256 ringlog_*; fi >SHA256SUMS
