// Package podman runs tests with a private Podman. The test process has its own image store and its own mount,
// network and process namespaces. Published ports are on its loopback, nothing else is reachable, and no container
// outlives it.
package podman

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"
)

const isolatedVariable = "RINGLOG_PODMAN_ISOLATED"

//go:embed isolate.sh
var isolateScript string

func enabled() bool { return os.Getenv("RINGLOG_DEPLOY") != "" }

// isolated reports whether the process has left the mount namespace in which it called Isolate.
func isolated() bool {
	own, err := os.Readlink("/proc/self/ns/mnt")
	host := os.Getenv(isolatedVariable)
	return err == nil && strings.HasPrefix(host, "mnt:") && host != own
}

// Isolate must be the first call in TestMain. If RINGLOG_DEPLOY is set, it runs the test binary again in new
// namespaces, where it returns, and exits with the result.
func Isolate() {
	if !enabled() || isolated() {
		return
	}
	if err := runIsolated(); err != nil {
		fmt.Fprintln(os.Stderr, "container tests:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func runIsolated() error {
	host, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		return err
	}
	state, err := os.MkdirTemp("/var/tmp", "ringlog-podman-") // volumes on a tmpfs would count as memory
	if err != nil {
		return err
	}
	defer os.RemoveAll(state)
	defer removeCgroups(filepath.Join(state, "events.log"))
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // Ctrl-C also reaches the child; stay to clean up
	command := exec.Command("unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", "bash", "-c", isolateScript, "isolate", state)
	command.Args = append(command.Args, os.Args...)
	command.Env = append(os.Environ(), isolatedVariable+"="+host)
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	return command.Run()
}

// Use skips the test unless RINGLOG_DEPLOY is set. Its cleanup removes every pod, container and volume, so tests that
// call it cannot run in parallel. Images stay. A failed test logs the output of its containers.
func Use(t testing.TB) {
	t.Helper()
	if !enabled() {
		t.Skip("runs in `make deploy-test`")
	}
	Run(t, "version")
	t.Cleanup(func() {
		if t.Failed() {
			for _, name := range strings.Fields(Run(t, "ps", "--all", "--format={{.Names}}")) {
				output, _ := exec.Command("podman", "logs", "--tail=30", name).CombinedOutput()
				t.Logf("output of %s:\n%s", name, output)
			}
		}
		Run(t, "pod", "rm", "--all", "--force", "--time=0")
		Run(t, "rm", "--all", "--force", "--time=0")
		Run(t, "volume", "rm", "--all", "--force")
	})
}

// Try runs podman and returns its trimmed standard output. An error includes both outputs.
func Try(args ...string) (string, error) {
	if !isolated() {
		return "", fmt.Errorf("podman %s: TestMain did not call podman.Isolate", args)
	}
	var stderr strings.Builder
	command := exec.Command("podman", args...)
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		err = fmt.Errorf("podman %s: %w\n%s%s", strings.Join(args, " "), err, output, &stderr)
	}
	return strings.TrimSpace(string(output)), err
}

// Run is like Try, but an error fails the test.
func Run(t testing.TB, args ...string) string {
	t.Helper()
	output, err := Try(args...)
	if err != nil {
		t.Fatal(err)
	}
	return output
}
