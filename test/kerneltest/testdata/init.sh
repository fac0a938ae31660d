#!/bin/busybox sh
# The guest's first process. If it exits, the kernel panics, and the run fails.
set -eu
/bin/busybox mkdir -p /busybox /proc /sys /tmp /data
/bin/busybox --install -s /busybox
/bin/busybox ln -s /bin/busybox /sbin/modprobe # the kernel runs it to load a module
export PATH=/sbin:/busybox HOME=/tmp # the programs in /bin lack their libraries

mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir /dev/shm
mount -t tmpfs -o size=512m tmpfs /dev/shm # too small for testenv.TempRoot, so the tests use the disk
ip link set lo up
ulimit -n 65536

modprobe nvme
modprobe loop
until [ -b /dev/nvme0n1 ]; do sleep 1; done
"mkfs.$FILE_SYSTEM" -q /dev/nvme0n1 # the variable comes from the kernel's command line
mount -t "$FILE_SYSTEM" /dev/nvme0n1 /data
export TMPDIR=/data
cd /data

echo
echo "guest: Linux $(uname -r)"
echo "guest: processor $(uname -m)"
echo "guest: pages of $(awk '/^KernelPageSize/ { print $2; exit }' /proc/self/smaps) KiB"
echo "guest: sectors of $(cat /sys/block/nvme0n1/queue/logical_block_size) bytes"
echo "guest: tests on $(df -T "$TMPDIR" | awk 'NR == 2 { print $2, $1 }')"

suite() { # package, command
  local package=$1 status=0 start
  shift
  start=$(date +%s)
  echo "guest: begin $package"
  "$@" || status=$?
  echo "guest: end $package, status $status, $(($(date +%s) - start)) s"
}
. /suites.sh

echo "guest: finished"
stty sane # waits until the console has sent everything
poweroff -f -n
