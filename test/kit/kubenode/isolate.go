package kubenode

// The test binary runs three times:
//
//	go test -> launcher -> supervisor -> enter.sh, as process 1 of the namespaces -> tests
//
// The supervisor removes what would outlive the namespaces: their files and cgroups. It has a session of its own, so a
// signal to the process group of `go test` misses it. It notices that the launcher has died when its input closes.

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	stageVariable   = "RINGLOG_KUBENODE_STAGE"
	supervisorStage = "supervisor"
	testStage       = "tests"
)

// joinScript moves into the cgroups first, which makes them the roots of the new cgroup namespace.
const joinScript = `for group in $CGROUPS; do echo $$ >"$group/cgroup.procs"; done
exec setpriv --pdeathsig=KILL unshare --net --mount --pid --uts --ipc --cgroup --mount-proc --kill-child "$@"`

//go:embed enter.sh
var enterScript string

// Isolate must be the first call in TestMain. If RINGLOG_DEPLOY is set, it runs the test binary again in new
// namespaces, where it returns, and exits with the result. tools is the directory of tools/install-chart-tools.sh.
func Isolate(tools string) {
	if os.Getenv("RINGLOG_DEPLOY") == "" || isolated() {
		return
	}
	var err error
	if os.Getenv(stageVariable) == supervisorStage {
		err = supervise(tools)
	} else {
		err = launch()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "kubenode:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func isolated() bool { return os.Getenv(stageVariable) == testStage }

func launch() error {
	supervisor := exec.Command(os.Args[0], os.Args[1:]...)
	supervisor.Env = append(os.Environ(), stageVariable+"="+supervisorStage)
	supervisor.Stdout, supervisor.Stderr = os.Stdout, os.Stderr
	supervisor.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if _, err := supervisor.StdinPipe(); err != nil { // stays open until Run returns
		return err
	}
	err := supervisor.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		os.Exit(exit.ExitCode()) // it has printed the reason
	}
	return err
}

func supervise(tools string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	tools, err = filepath.Abs(tools)
	if err != nil {
		return err
	}
	state, err := os.MkdirTemp("/var/tmp", "ringlog-kubenode-") // volumes on a tmpfs would count as memory
	if err != nil {
		return err
	}
	groups, err := createCgroups(filepath.Base(state))
	defer func() { err = errors.Join(err, removeCgroups(groups), os.RemoveAll(state)) }()
	if err != nil {
		return err
	}
	tests := exec.CommandContext(ctx, "sh", "-ec", joinScript, "join", "bash", "-c", enterScript, "enter")
	tests.Args = append(tests.Args, os.Args...)
	tests.Env = append(os.Environ(), stageVariable+"="+testStage, "STATE="+state, "TOOLS="+tools, "CGROUPS="+strings.Join(groups, " "))
	tests.Stdout, tests.Stderr = os.Stdout, os.Stderr
	return tests.Run()
}
