package deploytest

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/test/kit/podman"
)

var previous = flag.String("previous", "", "ringlog binary that the package is upgraded from (default: the current one)")

func TestPackagesIncludeLinkedFiles(t *testing.T) {
	useRelease(t)
	deb := t.TempDir()
	shell(t, `dpkg --extract "$1" "$2"`, artifact(t, ".deb"), deb)
	link := regexp.MustCompile(`\]\(([\w./-]+)[)#]`)
	code := regexp.MustCompile("(?ms)^```.*?^```")
	for _, manual := range []string{unpacked, deb + "/usr/share/doc/ringlog"} {
		shell(t, `for path in docs monitoring/{alerts.yaml,dashboard.json} tools/packaging/{seccomp.json,helm}; do diff -r $path "$1/$path"; done`, manual)
		for page := range strings.SplitSeq(shell(t, `find "$1" -name '*.md'`, manual), "\n") {
			text, err := os.ReadFile(page)
			must(t, err)
			for _, match := range link.FindAllStringSubmatch(code.ReplaceAllString(string(text), ""), -1) {
				if _, err := os.Stat(filepath.Join(filepath.Dir(page), match[1])); err != nil {
					t.Errorf("%s: broken link %s", page, match[1])
				}
			}
		}
	}
}

// bootDebian starts systemd in the container "debian" and returns a function that runs a script there.
// ProtectSystem needs CAP_SYS_ADMIN. The user namespace keeps that capability from applying to the host.
func bootDebian(t *testing.T) func(script string) string {
	podman.Run(t, "import", debian, "localhost/systemd")
	podman.Run(t, "create", "--name=debian", "--systemd=always", "--tty", "--uidmap=0:2000000:65536", "--cap-add=SYS_ADMIN",
		"--ipc=none", // systemd mounts /dev/shm itself; Podman 4.3 often fails to unmount its own in a user namespace
		"--publish="+address+":9092", "localhost/systemd", "/lib/systemd/systemd")
	podman.Run(t, "init", "debian")
	// With cgroup v1, the runtime does not delegate the container's own group.
	shell(t, `for group in /sys/fs/cgroup/{systemd,unified}/libpod_parent/libpod-"$1"; do
		[ ! -d "$group" ] || chown -R 2000000:2000000 "$group"; done`, inspect(t, "debian", ".Id"))
	podman.Run(t, "start", "debian")
	run := func(script string) string {
		t.Helper()
		return podman.Run(t, "exec", "debian", "sh", "-ec", script)
	}
	await(t, "systemd", func() bool { return run("systemctl is-active multi-user.target || true") == "active" })
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(run("journalctl --unit=ringlog --lines=30"))
		}
	})
	return run
}

func TestPackageUnderSystemd(t *testing.T) {
	useRelease(t)
	run := bootDebian(t)
	unit := func(property string) string { return run("systemctl show ringlog --value --property=" + property) }
	shell(t, `cd "$1"; cp "$2" new.deb; dpkg-deb --raw-extract new.deb old
		sed -i 's/^Version:.*/Version: 0.1/' old/DEBIAN/control
		sed -i 's/^Description=.*/Description=Old/' old/usr/lib/systemd/system/ringlog.service
		[ -z "$3" ] || cp "$3" old/usr/bin/ringlog
		dpkg-deb -Znone --build old old.deb
		tar -c *.deb | podman exec --interactive debian tar -x`, t.TempDir(), artifact(t, ".deb"), *previous)

	run("dpkg --install old.deb")
	expect(t, "state after installation", unit("ActiveState"), "inactive")
	run("systemctl enable --now ringlog; ringlog topic list --brokers " + address + " --wait 2m")
	expect(t, "owner of the process", run("stat -c %U /proc/"+unit("MainPID")), "ringlog")
	expect(t, "data directory", run("stat -c '%U %a' /var/lib/ringlog"), "ringlog 700")
	expect(t, "configuration", run("stat -c '%U:%G %a' /etc/ringlog/ringlog.toml"), "root:ringlog 640")
	run("grep ' /etc ro,' /proc/" + unit("MainPID") + "/mountinfo")

	t.Log("invalid configuration is not retried")
	run("echo RINGLOG_MEMORY=plenty >/etc/default/ringlog; systemctl restart ringlog")
	await(t, "the failure", func() bool { return unit("ActiveState") == "failed" })
	expect(t, "exit code", unit("ExecMainStatus"), "2")
	const listen = `printf 'kafka-addr = "0.0.0.0:9092"\nadvertised-addr = "` + address + `"\n' >>/etc/ringlog/ringlog.toml`
	run("rm /etc/default/ringlog; " + listen + "; systemctl start ringlog")
	w := startWorkload(t, address)

	t.Log("an upgrade reloads the unit, and keeps the process and the configuration")
	pid := unit("MainPID")
	run("chgrp root /etc/ringlog/ringlog.toml; chmod 644 /etc/ringlog/ringlog.toml") // as earlier releases left it
	run("dpkg --install new.deb")
	expect(t, "configuration after the upgrade", run("stat -c '%U:%G %a' /etc/ringlog/ringlog.toml"), "root:ringlog 640")
	expect(t, "process", unit("MainPID"), pid)
	expect(t, "description", unit("Description"), "Ringlog broker")
	run("systemctl restart ringlog")
	w.awaitProgress(t)

	for _, signal := range []string{"KILL", "SEGV"} {
		restarts := unit("NRestarts")
		run("kill -" + signal + " " + unit("MainPID"))
		await(t, "a restart after SIG"+signal, func() bool { return unit("NRestarts") != restarts })
		w.awaitProgress(t)
	}
	expect(t, "start at boot", unit("UnitFileState"), "enabled")

	t.Log("a purge stops the broker and keeps the data")
	pid = unit("MainPID")
	run("dpkg --purge ringlog; for path in /proc/" + pid + " /etc/ringlog /etc/default/ringlog /usr/bin/ringlog /usr/share/doc/ringlog; do test ! -e $path; done")
	expect(t, "unit", unit("LoadState"), "not-found")
	run("dpkg --install new.deb; " + listen + "; systemctl start ringlog")
	w.awaitProgress(t)
	w.verify(t)
	run("systemctl stop ringlog")
	expect(t, "state after a stop", unit("ActiveState"), "inactive")
}
