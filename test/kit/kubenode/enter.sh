# Turns new namespaces into a host for Kubernetes, and runs the arguments there. It must be process 1.
# STATE is an empty directory, TOOLS has the programs, and CGROUPS lists the groups that this process has joined.
set -eu
[ $$ = 1 ]

private_files() {
  local resolver dir
  resolver=$(readlink -m /etc/resolv.conf) # may be below /run
  for dir in lib log; do
    mkdir "$STATE/$dir"
    mount --bind "$STATE/$dir" "/var/$dir"
  done
  mount -t tmpfs -o mode=755 tmpfs /run
  mkdir /var/lib/kubenode /var/lib/kubenode/tmp
  ln -s "$TOOLS" /var/lib/kubenode/tools
  [ -e "$resolver" ] || install -D /dev/null "$resolver"
  replace_file "$resolver" $'nameserver 10.88.0.1\nsearch cluster.local\noptions ndots:5'
}

replace_file() {
  local copy
  copy=$(mktemp -p /run)
  echo "$2" >"$copy"
  chmod 644 "$copy"
  mount --bind "$copy" "$1"
}

# Only /proc/sys/net stays writable, because it belongs to the network namespace.
protect_kernel() {
  mount -t sysfs sysfs /sys
  mount -o remount,bind,ro /sys
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  # The kubelet does not start unless it reads these values.
  replace_file /proc/sys/kernel/keys/root_maxbytes 25000000
  replace_file /proc/sys/kernel/keys/root_maxkeys 1000000
  replace_file /proc/sys/kernel/panic 10
  replace_file /proc/sys/kernel/panic_on_oops 1
  replace_file /proc/sys/vm/overcommit_memory 1
  replace_file /proc/sys/vm/panic_on_oom 0
}

# Each mount shows only the joined group and what is below it.
mount_cgroups() {
  local group hierarchy
  mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
  for group in $CGROUPS; do
    hierarchy=$(echo "$group" | cut -d/ -f5)
    case $hierarchy in
      unified) set -- -t cgroup2 ;;
      systemd) set -- -t cgroup -o none,name=systemd ;;
      *) set -- -t cgroup -o "$hierarchy" ;;
    esac
    mount --mkdir "$@" cgroup "/sys/fs/cgroup/$hierarchy"
  done
}

# There is no default route. The fixed MAC address keeps the bridge from taking that of a pod.
private_network() {
  hostname kubenode
  ip link set lo up
  ip link add pods address 02:00:0a:58:00:01 up type bridge
  ip address add 10.88.0.1/16 dev pods
  ip route add 10.89.0.0/16 dev pods # Services
}

private_files
protect_kernel
mount_cgroups
private_network
mount --make-rshared / # for the kubelet's volumes; unshare has already cut the links to the host's mounts

unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
export PATH=$TOOLS:$TOOLS/debian/usr/bin:$TOOLS/debian/usr/sbin:$PATH
export TMPDIR=/var/lib/kubenode/tmp
# The shell stays, to reap orphans.
"$@" || exit
