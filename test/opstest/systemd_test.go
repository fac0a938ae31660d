package opstest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/test/kit/ringlogtest"
)

// unitRestarts applies the packaged unit's restart rules to how a process ended.
func unitRestarts(t *testing.T, state *os.ProcessState) bool {
	unit, err := os.ReadFile("../../tools/packaging/ringlog.service")
	must(t, err)
	values := func(key string) (all []string) {
		for _, match := range regexp.MustCompile(`(?m)^`+key+`=(.*)$`).FindAllSubmatch(unit, -1) {
			all = append(all, strings.Fields(string(match[1]))...)
		}
		return all
	}
	if !slices.Equal(values("Restart"), []string{"on-failure"}) {
		t.Fatal("this test knows only Restart=on-failure")
	}
	outcome := fmt.Sprint(state.ExitCode())
	if status := state.Sys().(syscall.WaitStatus); status.Signaled() {
		outcome = unix.SignalName(status.Signal())
	}
	clean := []string{"0", "SIGHUP", "SIGINT", "SIGTERM", "SIGPIPE"}
	return !slices.Contains(slices.Concat(clean, values("SuccessExitStatus"), values("RestartPreventExitStatus")), outcome)
}

func TestUnitRestartsCrashesButNotBadConfiguration(t *testing.T) {
	t.Parallel()
	serve := func(flags ...string) *exec.Cmd {
		command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), append(strings.Fields("serve --kafka-addr 127.0.0.1:0 --admin-addr off --memory 64MiB --journal-bytes 1MiB"), flags...)...)
		command.Dir, command.Env = t.TempDir(), []string{}
		return command
	}
	invalid := serve("--set", "num.partitions=many")
	if err := invalid.Run(); invalid.ProcessState.ExitCode() != 2 || unitRestarts(t, invalid.ProcessState) {
		t.Errorf("invalid configuration: %v, want status 2 and no restart", err)
	}
	// The runtime handles SIGSEGV as a fatal error. Package crashexit tests panics.
	for signal, want := range map[syscall.Signal]bool{syscall.SIGSEGV: true, syscall.SIGTERM: false} {
		broker := serve()
		log, err := broker.StderrPipe()
		must(t, err)
		must(t, broker.Start())
		for lines := bufio.NewScanner(log); lines.Scan() && !strings.Contains(lines.Text(), "msg=ready"); {
		}
		must(t, broker.Process.Signal(signal))
		_, _ = io.Copy(io.Discard, log)
		if err := broker.Wait(); unitRestarts(t, broker.ProcessState) != want {
			t.Errorf("after %v: %v, want restarted=%t", signal, err, want)
		}
	}
}
