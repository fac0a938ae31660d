#!/bin/bash
# Stands in for ssh, sudo, systemctl or journalctl, depending on its name, on the hosts that hosts.sh builds.
set -eu
umask 022
log=/var/lib/service.log
pid_file=/var/lib/service.pid

unit() { sed -n "s/^$1=-\?//p" /run/ringlog.service; }

# Runs the packaged unit's command, as its user and with its variables. A small budget lets five brokers share a machine.
start() {
  local variables
  mapfile -t variables <"$(unit EnvironmentFile)"
  cd "$(unit WorkingDirectory)"
  setsid sudo -u "$(unit User)" env RINGLOG_MEMORY=256MiB RINGLOG_JOURNAL_BYTES=4MiB "${variables[@]}" \
    $(unit ExecStart | sed 's|^/usr/bin/||') </dev/null >>$log 2>&1 &
  echo $! >$pid_file
}

stop() {
  local pid
  pid=$(cat $pid_file)
  kill "$pid" 2>/dev/null || return 0 # a decommissioned broker exits by itself
  while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
}

case "$(basename "$0") $*" in
"ssh "*) exec nsenter --target "$(cat "/run/hosts/$1/pid")" --net --mount --uts env -i PATH="$PATH" bash -c "${*:2}" ;;
"sudo -u "*) exec setpriv --reuid "$2" --regid "$2" --clear-groups env -i PATH="$PATH" "${@:3}" ;;
"sudo "*) exec env -i PATH="$PATH" "$@" ;;
"systemctl start ringlog" | "systemctl enable --now ringlog") start ;;
"systemctl stop ringlog" | "systemctl disable --now ringlog") stop ;;
"systemctl restart ringlog") stop && start ;;
"journalctl -u ringlog --no-pager") cat $log ;;
*) echo "there is no stand-in for: $(basename "$0") $*" >&2 && exit 2 ;;
esac
