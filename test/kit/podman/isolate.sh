# Runs a command with a private Podman. It must be started in new mount, network and process namespaces.
# Arguments: an empty directory, then the command.
set -eu
state=$1
shift
mkdir -p /var/lib/containers
mount --bind "$state" /var/lib/containers
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /dev/shm
ip link set lo up

export CONTAINERS_CONF=/run/containers.conf CONTAINERS_STORAGE_CONF=/run/storage.conf
unset CONTAINER_HOST CONTAINER_CONNECTION
cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
END
# Podman's default limits need CAP_SYS_RESOURCE.
cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
http_proxy = false
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
events_logfile_path = "/var/lib/containers/events.log"
events_logfile_max_size = "0"
pull_policy = "never"
[network]
network_backend = "netavark"
network_config_dir = "/run/containers/networks"
END
exec catatonit -- "$@"
