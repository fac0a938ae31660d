#!/usr/bin/env bash
# Installs what test/kerneltest needs: QEMU, and for each guest a kernel and a small root file system, in
# bin/kernels/ARCH. The guests' files come from Debian 12, whatever the host runs. Remove bin/kernels to get newer ones.
set -euo pipefail
cd "$(dirname "$0")/.."

keyring=/usr/share/keyrings/debian-archive-keyring.gpg
# A shell, losetup and the programs that make file systems, followed by their libraries.
guest_packages=(busybox mount e2fsprogs xfsprogs
  libc6 libgcc-s1 libblkid1 libcom-err2 libext2fs2 libinih1 libsmartcols1 liburcu8 libuuid1)
guest_modules=(nvme loop ext4 xfs crc32c_generic tcp_diag)
PATH=$PATH:/usr/sbin:/sbin # for depmod and modprobe

fail() {
  echo "$*" >&2
  exit 1
}

install_host_packages() {
  local missing=() package
  for package in qemu-system-x86 qemu-system-arm cpio kmod xz-utils debian-archive-keyring; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  [ "$(id -u)" = 0 ] || fail "The kernel tests need more packages. As root, run: apt-get install ${missing[*]}"
  local install=(env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}")
  "${install[@]}" >/dev/null 2>&1 || { apt-get update -qq && "${install[@]}" >/dev/null; }
}

# Downloads a guest's packages into the current directory. apt keeps its state there too, so the host's stays unchanged.
download() { # architecture, the kernel's metapackage
  mkdir -p lists/partial
  cat >sources.list <<END
deb [signed-by=$keyring] http://deb.debian.org/debian bookworm main
deb [signed-by=$keyring] http://deb.debian.org/debian-security bookworm-security main
END
  local options=() option image
  for option in "APT::Architecture=$1" "APT::Architectures=$1" "APT::Sandbox::User=$(id -un)" Acquire::Languages=none \
    "Dir::Etc::SourceList=$PWD/sources.list" Dir::Etc::SourceParts=- "Dir::State::Lists=$PWD/lists" \
    Dir::State::Status=/dev/null "Dir::Cache=$PWD"; do
    options+=(-o "$option")
  done
  apt-get "${options[@]}" -qq --error-on=any update
  image=$(apt-cache "${options[@]}" depends "$2" | awk '$1 == "Depends:" { print $2 }') || true
  [ -n "$image" ] || fail "Debian 12 has no package $2 for $1."
  apt-get "${options[@]}" -qq download "$image" "${guest_packages[@]}"
}

# Copies guest_modules, and the modules that they depend on, from the directory kernel to the directory root.
copy_modules() {
  local source=kernel release module
  [ -d kernel/lib/modules ] || source=kernel/usr
  release=$(ls "$source/lib/modules")
  depmod --basedir "$source" "$release"
  mkdir -p "root/lib/modules/$release"
  cp "$source/lib/modules/$release"/modules.{order,builtin,builtin.modinfo} "root/lib/modules/$release"
  for module in $(modprobe --config /dev/null --dirname "$source" --set-version "$release" --show-depends --all "${guest_modules[@]}" |
    sed -n 's|^insmod .*\(/lib/modules/[^ ]*\).*|\1|p' | sort -u); do
    xz --decompress --force --stdout "$source$module" >"root/lib/modules/$release/$(basename "$module" .xz)"
  done
  depmod --basedir root "$release"
}

install_guest() ( # architecture, the kernel's metapackage
  target=$PWD/bin/kernels/$1
  [ ! -d "$target" ] || return 0
  echo "Downloading $2"
  rm -rf "$target.partial"
  mkdir -p "$target.partial"
  cd "$target.partial"
  download "$1" "$2"
  for package in *.deb; do
    case $package in
    linux-image-*) dpkg-deb --extract "$package" kernel ;;
    *) dpkg-deb --extract "$package" root ;;
    esac
  done
  copy_modules
  rm -rf root/usr/share root/usr/lib/*/gconv # manuals and character sets
  mkdir result
  cp kernel/boot/vmlinuz-* result/vmlinuz
  (cd root && find . | cpio --create --format=newc --owner=0:0 --quiet) >result/root.cpio
  mv result "$target"
  rm -rf "$target.partial"
)

command -v apt-get >/dev/null || fail "The kernel tests need Debian or Ubuntu: they get QEMU and Debian's kernels with apt-get."
install_host_packages
install_guest amd64 linux-image-amd64
install_guest arm64 linux-image-6.12-arm64-16k
