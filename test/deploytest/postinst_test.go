package deploytest

import (
	"os"
	"os/exec"
	"testing"
)

const needsDpkg = "needs root and dpkg; runs in `make deploy-test`"

// runPostinst runs the script on a directory, with stubs for accounts and systemd. It prints the files' groups and modes.
// The group 1234 stands for ringlog. The user nobody runs the broker without systemd.
const runPostinst = `dir=$1 previous=$2 mode=$3 user=$4 overridden=$5
mkdir -p "$dir"/{etc/ringlog,var/lib/ringlog,run/systemd/system,bin}
install -m "$mode" /dev/null "$dir/etc/ringlog/ringlog.toml"
stub() { printf '#!/bin/sh\n%s\n' "$2" >"$dir/bin/$1"; chmod +x "$dir/bin/$1"; }
stub getent true
stub id 'echo "$2"'
stub chgrp 'chown :1234 "$2"'
stub systemctl "[ \"\$3\" != --property=User ] || echo $user"
stub dpkg-statoverride "$overridden && [ \"\$2\" = $dir/etc/ringlog/ringlog.toml ]"
[ "$user" != nobody ] || { rmdir "$dir/run/systemd/system"; chown nobody "$dir/var/lib/ringlog"; }
sed -E "s# /(etc|var|run)/# $dir/\1/#g" tools/packaging/postinst | PATH=$dir/bin:$PATH sh -s configure "$previous" 2>/dev/null
find "$dir/etc" -type f -printf '%f %G %m\n' | sort | paste -sd,`

func TestPostinstClosesFilesWithPasswords(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil || os.Getuid() != 0 {
		t.Skip(needsDpkg)
	}
	const environment = "ringlog 1234 640,"
	for _, c := range []struct{ name, previous, mode, user, overridden, want string }{
		{"installation", "", "640", "ringlog", "false", environment + "ringlog.toml 1234 640"},
		{"upgrade", "0.8.0", "644", "ringlog", "false", environment + "ringlog.toml 1234 640"},
		{"operator's mode", "0.8.0", "604", "ringlog", "false", environment + "ringlog.toml 0 604"},
		{"operator's override", "0.8.0", "644", "ringlog", "true", environment + "ringlog.toml 0 644"},
		{"another service user", "0.8.0", "644", "kafka", "false", environment + "ringlog.toml 0 644"},
		{"another supervisor", "0.8.0", "644", "nobody", "false", environment + "ringlog.toml 0 644"},
		{"later upgrade", "0.9.0", "644", "ringlog", "false", "ringlog.toml 0 644"},
	} {
		expect(t, c.name, shell(t, runPostinst, t.TempDir(), c.previous, c.mode, c.user, c.overridden), c.want)
	}
}
