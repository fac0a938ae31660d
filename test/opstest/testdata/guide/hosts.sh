#!/bin/bash
# Usage: hosts.sh BINARY STATE_DIRECTORY SCRIPT
#
# Builds the machines that the guide assumes, and runs a script on the reader's own. TestGuide starts this as process 1
# of new network, mount and process namespaces, so no process or mount outlives it.
#
# Each host has its own address, /etc and /var/lib, with what the Debian package installs. ssh, sudo, systemctl and
# journalctl are the stand-ins in commands.sh. On kafka1, a Ringlog broker stands in for Kafka.
set -euo pipefail
[ $$ = 1 ] || { echo "hosts.sh mounts over system directories, so only TestGuide may run it" >&2; exit 2; }
binary=$1 state=$2 script=$3
here=$(dirname "$0")
checkout=$(realpath "$here/../../../..")
hosts=(log1 log2 log3 log4 kafka1)

# The service's user cannot enter the test's directory, so what it needs goes to /run.
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/{bin,hosts}
install "$binary" /run/bin/ringlog
for name in ssh sudo systemctl journalctl; do install "$here/commands.sh" /run/bin/$name; done
cp "$checkout"/tools/packaging/ringlog.{service,toml} /run

for variable in $(compgen -e | grep -E '^(RINGLOG|KAFKA)_|_(proxy|PROXY)$'); do unset "$variable"; done
export PATH=/run/bin:$PATH GOPROXY=file://$(go env GOMODCACHE)/cache/download GOSUMDB=off

# install_host NAME gives the current mount namespace its own files.
install_host() {
  local own=/run/hosts/$1
  mkdir -p "$own"/{etc,work} "$state/$1"
  mount -t overlay -o "lowerdir=/etc,upperdir=$own/etc,workdir=$own/work" overlay /etc
  mount --bind "$state/$1" /var/lib
  cp --remove-destination /run/hosts.txt /etc/hosts
  getent passwd ringlog >/dev/null || {
    echo ringlog:x:10001:10001::/var/lib/ringlog:/usr/sbin/nologin >>/etc/passwd
    echo ringlog:x:10001: >>/etc/group
  }
  install -d -m 700 -o ringlog -g ringlog /var/lib/ringlog
  install -D -m 640 -g ringlog /run/ringlog.toml /etc/ringlog/ringlog.toml
  install -D -m 640 -g ringlog /dev/null /etc/default/ringlog
}
export -f install_host
export state

echo 127.0.0.1 localhost >/run/hosts.txt
for i in "${!hosts[@]}"; do echo "198.18.0.$((i + 1)) ${hosts[i]}" >>/run/hosts.txt; done
ip link set lo up
ip link add br0 up address 02:00:00:00:00:01 type bridge
ip address add 198.18.0.254/24 dev br0
for i in "${!hosts[@]}"; do
  host=${hosts[i]}
  read -r pid < <(unshare --net --mount --uts bash -ec "install_host $host; hostname $host; echo \$\$; exec sleep infinity")
  echo "$pid" >"/run/hosts/$host/pid"
  ip link add "v$i" up master br0 type veth peer name eth0 netns "$pid"
  ssh "$host" "ip link set lo up && ip link set eth0 up && ip address add 198.18.0.$((i + 1))/24 dev eth0"
done
install_host reader

echo 'kafka-addr = "kafka1:9092"' | ssh kafka1 'cat >>/etc/ringlog/ringlog.toml'
ssh kafka1 systemctl start ringlog
ringlog topic create payments --brokers kafka1:9092 --wait 2m >/dev/null
seq 1 10 | ringlog produce payments --brokers kafka1:9092 >/dev/null 2>&1

mkdir "$state/home"
cd "$state/home"
ln -s "$checkout" ringlog
bash -c "$script"
